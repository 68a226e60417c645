package inputfile

import (
	"bytes"
	"encoding/binary"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"
	"unicode/utf8"
)

func encodeUTF16(order binary.AppendByteOrder, text string) (raw []byte) {
	for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
		raw = order.AppendUint16(raw, unit)
	}
	return raw
}

func TestOnlyTextIsDecoded(t *testing.T) {
	t.Parallel()
	const text = "name: größe 😀\r\n"
	for name, raw := range map[string][]byte{
		"UTF-8":                 []byte(text),
		"UTF-8 with a mark":     []byte("\ufeff" + text),
		"UTF-16":                encodeUTF16(binary.LittleEndian, text),
		"UTF-16, big-endian":    encodeUTF16(binary.BigEndian, text),
		"UTF-16 with two marks": encodeUTF16(binary.LittleEndian, "\ufeff"+text),
	} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, raw, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, read := range []func(string) ([]byte, error){Read, ReadDocuments} {
			if got, err := read(path); err != nil || string(got) != text {
				t.Errorf("%s: got %q, %v", name, got, err)
			}
		}
		if got, err := ReadOpaque(path); err != nil || !bytes.Equal(got, raw) {
			t.Errorf("%s: the opaque value is %q, %v", name, got, err)
		}
	}
}

func TestDecodeLeavesOtherInput(t *testing.T) {
	t.Parallel()
	for _, raw := range []string{"", "\xff", "gr\xf6\xdfe", "a\x00b\x00", "\xff\xfea\x00b"} {
		if got := Decode([]byte(raw)); string(got) != raw {
			t.Errorf("%q became %q", raw, got)
		}
	}
}

func TestUTF16IsNotLimitedLikeBinaryInput(t *testing.T) {
	t.Parallel()
	for unit, isText := range map[string]bool{"a\x00\x00\x01": true, "a\x00\x00\x00": false} {
		input := strings.NewReader("\xff\xfe" + strings.Repeat(unit, maxValueBytes/len(unit)))
		if _, err := read("f", input, math.MaxInt64); (err == nil) != isText {
			t.Errorf("%q: %v", unit, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add("a: größe 😀\r\n")
	f.Add("\xff\xfe\x00\xd8")
	f.Fuzz(func(t *testing.T, text string) {
		want := Decode([]byte(text))
		if !utf8.ValidString(text) {
			return
		}
		for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
			if got := Decode(encodeUTF16(order, text)); !bytes.Equal(got, want) {
				t.Errorf("%v: got %q, want %q", order, got, want)
			}
		}
	})
}
