// Package inputfile reads the files that a user names, with a limit, so that a wrong name such as that
// of a device or a disk image causes an error instead of exhausting the memory. It returns text
// as UTF-8; see [Decode]. Its functions are safe for concurrent use.
package inputfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
)

const (
	// maxValueBytes is the size of a file with a page, a token, a key or a certificate.
	// ecpctl refuses more.
	maxValueBytes = 32 << 20

	chunkBytes = 32 << 10
)

// Read is like [os.ReadFile] for a text file that holds one value. The limit is well above that of a
// request, because only a part of the file may be sent.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readText(path, f, maxValueBytes)
}

// ReadOpaque is like [Read] for a value that must stay the same bytes, such as a signing secret.
func ReadOpaque(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return read(path, f, maxValueBytes)
}

// ReadDocuments is like [os.ReadFile] for YAML or JSON documents, or a bundle of trusted CAs.
func ReadDocuments(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadDocumentsFrom(path, f)
}

// ReadDocumentsFrom is like [ReadDocuments] for an open file or a stream. Text may have any
// size, because most of a config dump or a rendered chart is skipped.
func ReadDocumentsFrom(name string, r io.Reader) ([]byte, error) {
	return readText(name, r, math.MaxInt64)
}

// readText is like [Decode] for a stream.
func readText(name string, r io.Reader, limit int64) ([]byte, error) {
	text, err := read(name, newTextReader(r), limit)
	if errors.Is(err, errNUL) {
		return nil, &fs.PathError{Op: "read", Path: name, Err: err}
	}
	return trimSecondMark(text), err
}

// read collects chunks, so that refusing an input takes no more memory than the limit.
func read(name string, r io.Reader, limit int64) ([]byte, error) {
	var chunks [][]byte
	var size int64
	for {
		chunk := make([]byte, chunkBytes)
		n, err := io.ReadFull(r, chunk)
		chunks = append(chunks, chunk[:n])
		size += int64(n)
		switch {
		case size > limit:
			return nil, &fs.PathError{Op: "read", Path: name, Err: fmt.Errorf("the input is larger than the limit of %d MiB", limit>>20)}
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return bytes.Join(chunks, nil), nil
		case err != nil:
			return nil, err
		}
	}
}
