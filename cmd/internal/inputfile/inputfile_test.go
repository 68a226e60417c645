package inputfile

import (
	"strings"
	"testing"
	"testing/iotest"
)

func TestLimitIsInclusive(t *testing.T) {
	t.Parallel()
	for _, size := range []int{0, 1, chunkBytes, 2*chunkBytes + 1} {
		text := strings.Repeat("abc", size)[:size]
		if got, err := read("f", iotest.HalfReader(strings.NewReader(text)), int64(size)); err != nil || string(got) != text {
			t.Errorf("read %d of %d bytes: %v", len(got), size, err)
		}
		if _, err := read("f", strings.NewReader(text+"x"), int64(size)); err == nil {
			t.Errorf("the limit of %d bytes admits more", size)
		}
	}
}
