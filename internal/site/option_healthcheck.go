package site

import (
	"regexp"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

var requestPath = regexp.MustCompile(`^/[!-~]*$`)

// healthCheckOption makes proxies request a path from each target, and skip those that fail.
func healthCheckOption() option {
	return option{
		fields: []string{"health_check"}, kind: traffic, path: "healthCheck",
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			if patch.HealthCheck != "" && !requestPath.MatchString(patch.HealthCheck) {
				fail("health_check", "must be a path such as /healthz, not %.60q", patch.HealthCheck)
			}
		},
		read: func(_ site, from object, to *wire.SiteSpec) {
			to.HealthCheck = get[string](from, "healthCheck", "active", "http", "path")
		},
		write: func(p *Plan, to object) error {
			if p.patch.HealthCheck == "" {
				delete(to, "healthCheck")
				return nil
			}
			active := at(at(to, "healthCheck"), "active")
			if active["http"] == nil { // applications often refuse other hosts
				active["http"] = object{"hostname": strings.Replace(p.after.hostname(), "*", "www", 1)}
			}
			active["type"], at(active, "http")["path"] = "HTTP", p.patch.HealthCheck
			if check := at(active, "http"); check["expectedStatuses"] == nil { // the default is only 200
				successes := make([]int, 100)
				for i := range successes {
					successes[i] = 200 + i
				}
				check["expectedStatuses"] = successes
			}
			delete(active, "tcp")
			return nil
		},
	}
}
