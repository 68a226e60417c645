//go:build linux

package emulator

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// udpTimeout is how long a UDP flow lasts without a response.
const udpTimeout = 30 * time.Second

// frontend is one port of a Service's address. The protocol is tcp or udp.
type frontend struct{ protocol, address string }

// proxy forwards each connection or UDP flow to a random backend. Like kube-proxy, it does not try a
// second one.
type proxy struct {
	io.Closer

	backends atomic.Pointer[[]string] // never empty
}

func startProxy(f frontend, backends []string) (*proxy, error) {
	p := &proxy{}
	p.backends.Store(&backends)
	if f.protocol == "udp" {
		packets, err := new(net.ListenConfig).ListenPacket(context.Background(), f.protocol, f.address)
		if err != nil {
			return nil, err
		}
		p.Closer = packets
		go p.serveUDP(packets)
		return p, nil
	}
	listener, err := net.Listen(f.protocol, f.address)
	if err != nil {
		return nil, err
	}
	p.Closer = listener
	go p.serveTCP(listener)
	return p, nil
}

func (p *proxy) dial(protocol string) (net.Conn, error) {
	backends := *p.backends.Load()
	return new(net.Dialer).DialContext(context.Background(), protocol, backends[rand.N(len(backends))])
}

func (p *proxy) serveTCP(listener net.Listener) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer client.Close()
			backend, err := p.dial("tcp")
			if err != nil {
				return
			}
			defer backend.Close()
			var upload sync.WaitGroup
			upload.Go(func() { relay(backend, client) })
			relay(client, backend)
			upload.Wait()
		}()
	}
}

// relay copies one direction of a connection, including its end.
func relay(to, from net.Conn) {
	_, _ = io.Copy(to, from) // after an error, the other direction ends too
	if tcp, ok := to.(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
}

func (p *proxy) serveUDP(packets net.PacketConn) {
	var flows sync.Map // the connection to a backend, by client address
	packet := make([]byte, 1<<16)
	for {
		n, client, err := packets.ReadFrom(packet)
		if err != nil {
			return
		}
		flow, _ := flows.Load(client.String())
		backend, ok := flow.(net.Conn)
		if !ok {
			if backend, err = p.dial("udp"); err != nil {
				continue
			}
			flows.Store(client.String(), backend)
			go func() {
				defer backend.Close()
				defer flows.Delete(client.String())
				relayResponses(packets, client, backend)
			}()
		}
		_, _ = backend.Write(packet[:n]) // UDP may lose packets
	}
}

func relayResponses(packets net.PacketConn, client net.Addr, backend net.Conn) {
	packet := make([]byte, 1<<16)
	for backend.SetReadDeadline(time.Now().Add(udpTimeout)) == nil {
		n, err := backend.Read(packet)
		if err != nil {
			return
		}
		_, _ = packets.WriteTo(packet[:n], client)
	}
}
