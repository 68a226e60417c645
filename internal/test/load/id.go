package load

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// The id of an operation is in the data that it writes: in the message of a
// revision, or in the address of an endpoint.
func messageOf(id int) string { return "op " + strconv.Itoa(id) }

func addressOf(id int) string {
	return fmt.Sprintf("10.%d.%d.%d", id>>16&0xff, id>>8&0xff, id&0xff)
}

var addressPattern = regexp.MustCompile(`"10\.(\d+)\.(\d+)\.(\d+)"`)

// WriterOf extracts the operation id from a revision message or from the JSON of an endpoint
// assignment. It returns 0 if there is none.
func WriterOf(text string) int {
	if rest, ok := strings.CutPrefix(text, "op "); ok {
		id, _ := strconv.Atoi(rest)
		return id
	}
	id := 0
	if m := addressPattern.FindStringSubmatch(text); m != nil {
		for _, part := range m[1:] {
			n, _ := strconv.Atoi(part)
			id = id<<8 | n
		}
	}
	return id
}
