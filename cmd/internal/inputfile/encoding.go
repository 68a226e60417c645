package inputfile

import (
	"bytes"
	"errors"
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var errNUL = errors.New("the file has NUL bytes, so it is binary or UTF-16 without a byte order mark; " +
	"save it as UTF-8, or as PEM if it is a certificate or a key")

// Decode returns text as UTF-8 without a byte order mark. It converts UTF-16 that starts with such a
// mark, which is what ">" writes in Windows PowerShell, and refuses NUL bytes, which no text has.
// Other invalid bytes are left for the parser, which can name their line.
func Decode(raw []byte) ([]byte, error) {
	text, err := io.ReadAll(newTextReader(bytes.NewReader(raw)))
	if err != nil {
		return nil, err
	}
	return trimSecondMark(text), nil
}

// textReader decodes a stream. It fails at the first NUL, so that a device or a disk image is not
// read to its end.
type textReader struct{ decoded io.Reader }

func newTextReader(r io.Reader) textReader {
	return textReader{transform.NewReader(r, unicode.BOMOverride(transform.Nop))}
}

func (r textReader) Read(p []byte) (int, error) {
	n, err := r.decoded.Read(p)
	if bytes.IndexByte(p[:n], 0) >= 0 {
		return 0, errNUL
	}
	return n, err
}

// trimSecondMark removes the byte order mark that PowerShell keeps from the output that it converts.
func trimSecondMark(text []byte) []byte { return bytes.TrimPrefix(text, []byte("\ufeff")) }
