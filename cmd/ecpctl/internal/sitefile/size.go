package sitefile

import (
	"bytes"
	"runtime/debug"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

const (
	// maxValues is the number of values in a site file. ecpctl refuses more, which no request could hold
	// either.
	maxValues = 1_800_000
	// maxEntries is the length at which ecpctl stops reading a list or mapping. The nodes have far lower
	// limits, and explain those better.
	maxEntries = 100_000
)

// lineOfExcess returns the line in which a text exceeds maxValues, or 0. It does not parse the text,
// because the parser needs about 200 bytes for each value. It counts as a node does in a request.
func lineOfExcess(text []byte) int {
	var number, values int
	for line := range bytes.Lines(text) {
		number++
		if bytes.HasPrefix(bytes.TrimSpace(line), []byte("#")) {
			continue
		}
		line, _, _ = bytes.Cut(line, []byte(" #"))
		values += envoyfile.Values(line) - 1
		if values > maxValues {
			return number
		}
	}
	return 0
}

// conserveMemory makes the garbage collector run more often while a large text is parsed. By default,
// the heap could reach twice the size of the parser's tree.
func conserveMemory(text []byte) (restore func()) {
	const largeBytes, growthPercent = 1 << 20, 20
	if len(text) < largeBytes {
		return func() {}
	}
	previous := debug.SetGCPercent(growthPercent)
	return func() { debug.SetGCPercent(previous) }
}
