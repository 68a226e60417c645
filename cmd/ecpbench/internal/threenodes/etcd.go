package threenodes

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// etcd are clusters of etcd with its defaults.
type etcd struct{}

func (etcd) start(c *Cluster, i int, under []string) (*launch.Process, error) {
	var members []string
	for i, p := range c.ports {
		members = append(members, local.EtcdMember(c.id(i), p.Raft))
	}
	return local.StartEtcd(local.EtcdOptions{
		Bin: c.o.Bin, ID: c.id(i), Dir: c.dir(i), Client: c.ports[i].HTTP, Peer: c.ports[i].Raft, Members: members, Under: under,
	})
}

func (etcd) address(c *Cluster, i int) string { return launch.Loopback(c.ports[i].HTTP) }

func (e etcd) metrics(c *Cluster, i int) string { return "http://" + e.address(c, i) + "/metrics" }

func (etcd) leaderMetric() string    { return "etcd_server_is_leader" }
func (etcd) electionsMetric() string { return "etcd_server_leader_changes_seen_total" }

func (e etcd) ready(ctx context.Context, c *Cluster, i int) error {
	has, err := c.Metric(ctx, i, "etcd_server_has_leader")
	if err == nil && has == 0 {
		err = fmt.Errorf("%s has no leader", c.id(i))
	}
	return err
}

func (etcd) writer(key string, addresses [Members]string) Writer {
	w := &kvWriter{key: []byte(key)}
	for i, address := range addresses {
		w.conns[i], w.err = grpc.NewClient("passthrough:///"+address, grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultCallOptions(grpc.ForceCodecV2(raw{})))
		if w.err != nil {
			break
		}
	}
	return w
}

// etcdJSON parses HTTP and JSON as a node does, but then makes a gRPC call to itself.
type etcdJSON struct{ etcd }

func (etcdJSON) writer(key string, addresses [Members]string) Writer {
	return gatewayWriter{newRESTWriter(addresses, http.MethodPost, "/v3/kv/put"), []byte(key)}
}

type gatewayWriter struct {
	*restWriter

	key []byte
}

func (w gatewayWriter) Put(ctx context.Context, member int, value []byte) error {
	body, err := json.Marshal(map[string][]byte{"key": w.key, "value": value})
	if err != nil {
		return err
	}
	return w.restWriter.Put(ctx, member, body)
}

// kvWriter calls etcd's KV service. It encodes the only message itself, because
// etcd's client has many dependencies.
type kvWriter struct {
	key   []byte
	conns [Members]*grpc.ClientConn
	err   error
}

// Put sends a PutRequest: key = 1, value = 2.
func (w *kvWriter) Put(ctx context.Context, member int, value []byte) error {
	if w.err != nil {
		return w.err
	}
	b := protowire.AppendTag(nil, 1, protowire.BytesType)
	b = protowire.AppendBytes(b, w.key)
	b = protowire.AppendTag(b, 2, protowire.BytesType)
	b = protowire.AppendBytes(b, value)
	var answer []byte
	return w.conns[member].Invoke(ctx, "/etcdserverpb.KV/Put", b, &answer)
}

func (w *kvWriter) Close() {
	for _, conn := range w.conns {
		if conn != nil {
			_ = conn.Close() // nothing is under way
		}
	}
}

// raw is a codec for messages that are encoded already.
type raw struct{}

var _ encoding.CodecV2 = raw{}

func (raw) Marshal(v any) (mem.BufferSlice, error) {
	b, ok := v.([]byte)
	if !ok {
		return nil, fmt.Errorf("encode %T", v)
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (raw) Unmarshal(data mem.BufferSlice, v any) error {
	b, ok := v.(*[]byte)
	if !ok {
		return fmt.Errorf("decode into %T", v)
	}
	*b = data.Materialize()
	return nil
}

func (raw) Name() string { return "proto" }
