package diagnose

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// streamCommand returns the command that shows why a stream route fails. "ecpctl top" shows only the
// failures of connections to backends.
func (t *tenantCheckup) streamCommand(ctx context.Context, p sitelist.Problem) string {
	if p.Origin == sitelist.FromCertificate {
		return t.ecpctl("secrets", "list")
	}
	top := t.ecpctl("top", "--fleet", p.Fleet, "--window", "1m")
	f, _ := t.st.Fleet(t.tenant, p.Fleet)
	list, err := t.service.deps.SiteHealth.SitesOf(ctx, t.st, f)
	if err != nil {
		return top
	}
	i := slices.IndexFunc(list.Streams, func(s *explain.Stream) bool { return s.Route.Name == p.Subject })
	if i < 0 {
		return top
	}
	stream := list.Streams[i]
	rev, _ := t.st.Revision(t.tenant, p.Fleet, f.GetRevision())
	backend := list.Backends(ctx, fleetstate.Explainable(t.st, t.tenant, p.Fleet, rev))
	misconfigured := slices.ContainsFunc(stream.Clusters, func(cluster string) bool { return backend(cluster).Problem != "" })
	address, _, _ := strings.Cut(stream.Route.Address, ",")
	host, port, err := net.SplitHostPort(strings.TrimSuffix(address, "/udp"))
	if err != nil || !misconfigured {
		return top
	}
	if name := stream.Route.Hostnames[0]; name != "*" {
		host = strings.Replace(name, "*", "www", 1)
	}
	return t.ecpctl("explain", stream.Route.Protocol+"://"+net.JoinHostPort(host, port), "--fleet", p.Fleet)
}
