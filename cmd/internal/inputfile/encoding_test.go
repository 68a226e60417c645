package inputfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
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
	for raw, want := range map[string]string{
		"":                      "",
		"\xff":                  "\xff",
		"gr\xf6\xdfe":           "gr\xf6\xdfe",
		"\ufeffgr\xf6\xdfe":     "gr\xf6\xdfe",
		"\xff\xfea\x00b":        "a\ufffd", // cut inside a character
		"\xff\xfea\x00\x00\x01": "aĀ",      // two zero bytes in a row, but no NUL
	} {
		if got, err := Decode([]byte(raw)); err != nil || string(got) != want {
			t.Errorf("%q became %q, %v", raw, got, err)
		}
	}
}

func TestOnlyOpaqueValuesMayHaveNULBytes(t *testing.T) {
	t.Parallel()
	unmarked := func(order binary.AppendByteOrder) string { return string(encodeUTF16(order, "a: b\n")[2:]) }
	for name, raw := range map[string]string{
		"UTF-16 without a mark":             unmarked(binary.LittleEndian),
		"UTF-16, big-endian without a mark": unmarked(binary.BigEndian),
		"UTF-16 appended to UTF-8":          strings.Repeat("# text\n", chunkBytes) + unmarked(binary.LittleEndian),
		"UTF-32":                            "\xff\xfe\x00\x00a\x00\x00\x00",
	} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(raw), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, read := range []func(string) ([]byte, error){Read, ReadDocuments} {
			if _, err := read(path); !errors.Is(err, errNUL) || !strings.Contains(err.Error(), path) {
				t.Errorf("%s: the error is %v", name, err)
			}
		}
		if got, err := ReadOpaque(path); err != nil || string(got) != raw {
			t.Errorf("%s: the opaque value has changed: %v", name, err)
		}
	}
}

// zeros is like /dev/zero.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func TestOnlyTextMayHaveAnySize(t *testing.T) {
	t.Parallel()
	if _, err := ReadDocumentsFrom("f", zeros{}); !errors.Is(err, errNUL) {
		t.Errorf("endless binary input: %v", err)
	}
	const twoCharacters = "a\x00\x00\x01"
	large := "\xff\xfe" + strings.Repeat(twoCharacters, maxValueBytes/len("aĀ")+1)
	if text, err := ReadDocumentsFrom("f", strings.NewReader(large)); err != nil || len(text) <= maxValueBytes {
		t.Errorf("large UTF-16 gives %d bytes: %v", len(text), err)
	}
}

// FuzzDecode checks that a text has the same result in every encoding, and as a stream.
func FuzzDecode(f *testing.F) {
	f.Add("a: größe 😀\r\n")
	f.Add("\xff\xfe\x00\xd8")
	f.Add("a\x00b\x00")
	f.Fuzz(func(t *testing.T, text string) {
		want, wantErr := Decode([]byte(text))
		streamed, err := ReadDocumentsFrom("f", iotest.OneByteReader(strings.NewReader(text)))
		if !bytes.Equal(streamed, want) || !errors.Is(err, wantErr) {
			t.Errorf("as a stream: got %q, %v; want %q, %v", streamed, err, want, wantErr)
		}
		// With the mark of UTF-16, a text that has two marks would have three.
		if !utf8.ValidString(text) || strings.HasPrefix(text, "\ufeff\ufeff") {
			return
		}
		for _, order := range []binary.AppendByteOrder{binary.LittleEndian, binary.BigEndian} {
			if got, err := Decode(encodeUTF16(order, text)); !bytes.Equal(got, want) || !errors.Is(err, wantErr) {
				t.Errorf("%v: got %q, %v; want %q, %v", order, got, err, want, wantErr)
			}
		}
	})
}
