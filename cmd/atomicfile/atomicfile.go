// Package atomicfile replaces files so that neither a concurrent reader nor a crash can expose
// partial content. It is the public name of internal/atomicfile.
package atomicfile

import (
	"io/fs"

	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// Write replaces the file at path, and returns once the new file is on disk.
func Write(path string, content []byte, mode fs.FileMode) error {
	return atomicfile.Write(path, content, mode)
}
