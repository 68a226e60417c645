package gateway

import (
	"math"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Linux's socket options. Envoy 1.36 has no portable setting for the keepalive of a listener.
const (
	solSocket, soKeepalive                        = 1, 9
	solTCP, tcpKeepIdle, tcpKeepIntvl, tcpKeepCnt = 6, 4, 5, 6
)

func (b *builder) checkClientSocket(p *policy, spec *clientSpec) {
	if k := spec.TCPKeepalive; k != nil {
		check := func(field string, d policyapi.Duration) {
			if d != "" && (d.Value() < time.Second || d.Value() > 9*time.Hour) { // Linux allows 32,767 s
				b.rejectClient(p, "tcpKeepalive."+field, "must be from 1s to 9h")
			}
		}
		check("idleTime", k.IdleTime)
		check("interval", k.Interval)
	}
	if c := spec.Connection; c != nil {
		if size := c.BufferLimit.Bytes(); c.BufferLimit != "" && (size == 0 || size > math.MaxUint32) {
			b.rejectClient(p, "connection.bufferLimit", "must be more than 0 and less than 4Gi")
		}
		// Kubernetes fills in the default of 1.
		if ptr.Deref(c.MaxAcceptPerSocketEvent, 1) != 1 || c.MaxAcceptPerSocketEvent != nil && !b.kubernetes {
			b.advise(Warning, specOf(p.id).field("connection.maxAcceptPerSocketEvent"), "maxAcceptPerSocketEvent has no effect")
		}
	}
}

func setClientSocket(out *listenerv3.Listener, spec *clientSpec) {
	if spec == nil {
		return
	}
	if c := spec.Connection; c != nil && c.BufferLimit != "" {
		out.PerConnectionBufferLimitBytes = wrapperspb.UInt32(uint32(c.BufferLimit.Bytes()))
	}
	k := spec.TCPKeepalive
	if k == nil {
		return
	}
	set := func(level, name, value int64) { // accepted connections inherit the options
		if value > 0 {
			option := &corev3.SocketOption{Level: level, Name: name, Value: &corev3.SocketOption_IntValue{IntValue: value}}
			out.SocketOptions = append(out.SocketOptions, option)
		}
	}
	set(solSocket, soKeepalive, 1)
	set(solTCP, tcpKeepIdle, int64(k.IdleTime.Value()/time.Second))
	set(solTCP, tcpKeepIntvl, int64(k.Interval.Value()/time.Second))
	set(solTCP, tcpKeepCnt, int64(ptr.Deref(k.Probes, 0)))
}

// proxyProtocol returns nil if connections have no PROXY header. spec may be nil.
func proxyProtocol(gw *gateway, spec *clientSpec) *policyapi.ProxyProtocol {
	enabled := gw.ProxyProtocol
	if spec != nil {
		if spec.ProxyProtocol != nil {
			return spec.ProxyProtocol
		}
		enabled = ptr.Deref(spec.EnableProxyProtocol, enabled)
	}
	if !enabled {
		return nil
	}
	return &policyapi.ProxyProtocol{}
}
