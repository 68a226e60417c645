package policyapi

import (
	"encoding/json"
	"testing"
)

func FuzzQuantity(f *testing.F) {
	sizes := map[string]uint64{
		`4096`: 4096, `"4096"`: 4096, `"1.1k"`: 1100, `"1.5Ki"`: 1536, `"10M"`: 10_000_000, `"2Gi"`: 2 << 30,
		`null`: 0, `-1`: 0, `"1MB"`: 0, `"1K"`: 0, `"NaN"`: 0, `"1e30"`: 0,
	}
	for text := range sizes {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var q Quantity
		err := json.Unmarshal([]byte(text), &q)
		if want, known := sizes[text]; known && (err != nil || q.Bytes() != want) || q.Bytes() > 1<<62 {
			t.Errorf("%s gives %d bytes and the error %v", text, q.Bytes(), err)
		}
	})
}
