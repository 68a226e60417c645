package gateway

import (
	"net/http"
	"slices"
	"strings"
	"sync"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// belongsToSite reports whether "ecpctl expose" manages the route.
func (r *route) belongsToSite() bool {
	return r.object.GetLabels()[wire.LabelExpose] != "" || r.isMaintenance()
}

// exceptSitePaths keeps the health check of a site from the backends of "ecpctl expose --path", which are
// other applications. A separate policy for their rules would make the site refuse ambiguous paths.
func exceptSitePaths(p *policy, s *setting) *setting {
	if !p.belongsToSite() {
		return s
	}
	check := s.cluster
	skipped := sync.OnceValue(func() (all []*service) {
		for _, r := range p.routes {
			all = append(all, r.pathServices()...)
		}
		return all
	})
	s.cluster = func(g *generator, c *clusterv3.Cluster, be *backend) {
		if !slices.Contains(skipped(), be.service) {
			check(g, c, be)
		}
	}
	s.route = func(_ *generator, e *routev3.Route, x *rule) {
		if own := x.services(); len(own) > 0 && slices.Contains(x.route.pathServices(), own[0]) {
			e.Metadata = proto.CloneOf(e.Metadata)
			delete(e.Metadata.FilterMetadata[policyapi.MetadataNamespace].Fields[policyapi.MetadataFeatures].GetStructValue().GetFields(), s.name)
		}
	}
	return s
}

// pathServices returns the backends that a route has only because of "ecpctl expose --path".
func (r *route) pathServices() []*service {
	var paths, others []*service
	names := r.ruleNames()
	for i, x := range r.rules {
		isCopy := strings.HasPrefix(names[i], policyapi.ExposePublicRule) || strings.HasPrefix(names[i], policyapi.ExposeHeaderRule)
		if strings.HasPrefix(names[i], policyapi.ExposePathRule) {
			paths = append(paths, x.services()...)
		} else if !isCopy {
			others = append(others, x.services()...)
		}
	}
	return slices.DeleteFunc(paths, func(s *service) bool { return slices.Contains(others, s) })
}

func (x *rule) services() (all []*service) {
	for _, w := range x.backends {
		if w.backend != nil {
			all = append(all, w.backend.service)
		}
	}
	return all
}

// redirectsWithinSite reports whether a rule is a redirect of "ecpctl expose --respond" that names only a path.
// It keeps the request's port, because behind a load balancer, clients cannot reach that of the listener.
func (x *rule) redirectsWithinSite(f *gatewayv1.HTTPRequestRedirectFilter) bool {
	if f.Scheme != nil || f.Hostname != nil || f.Port != nil {
		return false
	}
	i := slices.Index(x.route.rules, x)
	return i >= 0 && strings.HasPrefix(x.route.ruleNames()[i], policyapi.ExposeRedirectRule)
}

// closesSitePath reports whether a rule is a response of "ecpctl expose --respond" with a 4xx status.
func (x *rule) closesSitePath() bool {
	status := x.filters.extension.status
	isClientError := status >= http.StatusBadRequest && status < http.StatusInternalServerError
	if !isClientError || !x.route.belongsToSite() {
		return false
	}
	i := slices.Index(x.route.rules, x)
	return i >= 0 && strings.HasPrefix(x.route.ruleNames()[i], policyapi.ExposeResponseRule)
}
