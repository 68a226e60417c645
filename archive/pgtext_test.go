package archive_test

import (
	"encoding/json"
	"testing"

	"github.com/org/envoy-control-plane/archive/internal/pgtext"
	"github.com/org/envoy-control-plane/internal/test/short"
)

func TestJSONEscapes(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		`"a\u0000b"`:           "\"a\uFFFDb\"",
		`"\u00e9\u2028"`:       "\"é\u2028\"",
		`"\ud83d\ude00"`:       `"😀"`,
		`"\\u00e9\\\u00e9"`:    `"\\u00e9\\é"`,
		`"\u0022\u005c\u0001"`: `"\u0022\u005c\u0001"`,
		`"\ud83d\u00e9"`:       `"\ud83dé"`,
		`"\uzzzz\u12\`:         `"\uzzzz\u12\`,
	} {
		if got := string(pgtext.JSON([]byte(in))); got != want {
			t.Errorf("%s: got %s, want %s", in, got, want)
		}
	}
}

func TestCopySpellsLabelsOutsideTheEncoding(t *testing.T) {
	short.Skip(t)
	t.Parallel()
	d := open(t, database{encoding: "LATIN1", params: "client_encoding=UTF8"}.create(t))
	d.run("CREATE TABLE samples (proxy text, labels jsonb)")
	rows := [][]any{{"é", json.RawMessage(`{"a": "日"}`)}}
	if err := pgtext.Copy(t.Context(), d.Conn, "BEGIN", "samples", []string{"proxy", "labels"}, rows); err != nil {
		t.Fatal(err)
	}
	d.want("é<U+65E5>", "SELECT proxy || (labels->>'a') FROM samples")
}
