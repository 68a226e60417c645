package xds

import (
	"sync"
	"weak"
)

// reportPool is a pool of buffers for large messages of metrics. Unlike gRPC's pools, it drops a buffer
// that is too small, because reports grow with the configuration. The zero value is ready for use.
//
// A sync.Pool would keep a buffer for each processor, even if only one proxy reports. Those buffers
// would also count as live memory, and so raise the size to which the heap may grow.
type reportPool struct {
	mu   sync.Mutex
	idle []weak.Pointer[[]byte]
}

// Get returns a buffer of a length, with arbitrary content.
func (p *reportPool) Get(length int) *[]byte {
	buffer := p.takeIdle()
	if buffer == nil || cap(*buffer) < length {
		return new(make([]byte, length, length+length/16))
	}
	*buffer = (*buffer)[:length]
	return buffer
}

// takeIdle returns nil if the garbage collector has freed all idle buffers.
func (p *reportPool) takeIdle() (buffer *[]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for buffer == nil && len(p.idle) > 0 {
		last := len(p.idle) - 1
		buffer = p.idle[last].Value()
		p.idle = p.idle[:last]
	}
	return buffer
}

// Put returns a buffer to the pool.
func (p *reportPool) Put(buffer *[]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, weak.Make(buffer))
}
