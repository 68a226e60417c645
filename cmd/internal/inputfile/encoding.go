package inputfile

import (
	"bytes"

	"golang.org/x/text/encoding/unicode"
)

// Decode returns text as UTF-8 without a byte order mark. It converts UTF-16 that starts with such a
// mark, which is what ">" writes in Windows PowerShell. Other input is left for its parser to judge.
func Decode(raw []byte) []byte {
	if isUTF16(raw) && len(raw)%2 == 0 {
		// The mark overrides the byte order.
		text, err := unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Bytes(raw)
		if err == nil {
			raw = text
		}
	}
	// PowerShell keeps the mark of the output that it converts.
	return bytes.TrimPrefix(raw, []byte("\ufeff"))
}

func isUTF16(raw []byte) bool {
	return bytes.HasPrefix(raw, []byte{0xff, 0xfe}) || bytes.HasPrefix(raw, []byte{0xfe, 0xff})
}
