//go:build full

package faults

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"strings"
	"sync"
)

// moment is a point in the archive writer's work. The test recognizes it by the
// messages between the writer and Postgres.
type moment string

const (
	atClaim        moment = "the claim of the cursor"
	atCursor       moment = "the move of the cursor"
	atRows         moment = "the first COPY"
	atCopied       moment = "the end of the first COPY"
	atCommit       moment = "COMMIT"
	atCommitted    moment = "the answer to COMMIT"
	atAcknowledged moment = "what follows the acknowledgement"
)

// moments returns all moments, in order.
func moments() []moment {
	return []moment{atClaim, atCursor, atRows, atCopied, atCommit, atCommitted, atAcknowledged}
}

// message is a message of the Postgres protocol, version 3.
type message struct {
	kind byte // 0 for the first message of a client
	body []byte
	raw  []byte // the whole message
}

// maxMessage is larger than any message in these tests.
const maxMessage = 64 << 20

func readMessage(r *bufio.Reader, first bool) (message, error) {
	head := 5
	if first {
		head = 4
	}
	start := make([]byte, head)
	if _, err := io.ReadFull(r, start); err != nil {
		return message{}, err
	}
	size := binary.BigEndian.Uint32(start[head-4:]) // includes the size itself
	if size < 4 || size > maxMessage {
		return message{}, fmt.Errorf("a message of %d bytes", size)
	}
	raw := make([]byte, head+int(size)-4)
	copy(raw, start)
	if _, err := io.ReadFull(r, raw[head:]); err != nil {
		return message{}, err
	}
	m := message{body: raw[head:], raw: raw}
	if !first {
		m.kind = raw[0]
	}
	return m, nil
}

// work follows the work of one connection.
type work struct {
	mu         sync.Mutex
	statements map[string]string // SQL of the prepared statements, by name
	// moved means that this transaction has moved the cursor, copying that its first
	// COPY is running.
	moved, copying        bool
	committing, committed bool
}

// sent returns the moment that begins with a client's message.
func (w *work) sent(m message) moment {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch m.kind {
	case 'Q':
		return w.runs(text(m.body, 0))
	case 'P':
		w.statements[text(m.body, 0)] = text(m.body, 1)
		return w.runs("")
	case 'B':
		return w.runs(w.statements[text(m.body, 1)])
	case 'c':
		if w.copying {
			w.copying = false
			return atCopied
		}
	}
	return ""
}

func (w *work) runs(sql string) moment {
	switch {
	case w.committed:
		w.committed = false
		return atAcknowledged
	case strings.HasPrefix(sql, "UPDATE archive_cursor SET term"):
		return atClaim
	case strings.HasPrefix(sql, "UPDATE archive_cursor SET seq"):
		w.moved, w.copying = true, false
		return atCursor
	case strings.HasPrefix(sql, "copy") && w.moved && !w.copying:
		w.copying = true
		return atRows
	case sql == "commit" && w.moved:
		w.moved, w.committing = false, true
		return atCommit
	}
	return ""
}

// answered returns the moment that an answer of Postgres shows.
func (w *work) answered(m message) moment {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m.kind == 'C' && w.committing && text(m.body, 0) == "COMMIT" {
		w.committing, w.committed = false, true
		return atCommitted
	}
	return ""
}

// text returns the nth string at the beginning of a message.
func text(body []byte, n int) string {
	parts := bytes.SplitN(body, []byte{0}, n+2)
	if len(parts) < n+2 {
		return ""
	}
	return string(parts[n])
}
