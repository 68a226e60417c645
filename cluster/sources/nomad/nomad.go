package nomad

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/org/envoy-control-plane/cluster/sources/blocking"
	"github.com/org/envoy-control-plane/cluster/sources/registry"
)

// Open makes a registry of a Nomad. It connects to nothing yet.
func Open(t registry.Target) (registry.Registry, error) {
	return blocking.Open(t, blocking.Kind{
		Name: "Nomad", Path: "/v1/service/", Namespaces: true, MaxWaiting: 70, Parse: parse, Health: health,
		Query: url.Values{"namespace": {t.Spec.GetNamespace()}},
	})
}

func parse(answer []byte, placed registry.Endpoint) (out []blocking.Instance, err error) {
	var registrations []struct {
		AllocID string
		Address string
		Port    int
		Tags    []string
	}
	err = json.Unmarshal(answer, &registrations)
	for _, r := range registrations {
		out = append(out, blocking.Instance{Endpoint: placed, Host: r.Address, Port: r.Port, Tags: r.Tags, ID: r.AllocID})
	}
	return out, err
}

// health reads the checks of an instance's allocation. Nomad keeps a registration whatever its
// checks say, and only the client that runs the allocation knows their results.
func health(get func(string) ([]byte, error), service string, x blocking.Instance) (blocking.Health, error) {
	raw, err := get("/v1/client/allocation/" + url.PathEscape(x.ID) + "/checks")
	// Registrations can outlive their allocation. Nomad before 1.4 returns a different 404 for all checks.
	if refused, ok := errors.AsType[*blocking.StatusError](err); ok &&
		refused.Code == http.StatusNotFound && strings.Contains(refused.Body, "Unknown allocation") {
		return blocking.Failing, nil
	}
	if err != nil {
		return blocking.Unchecked, err
	}
	var checks map[string]struct{ Service, Status string }
	if json.Unmarshal(raw, &checks) != nil {
		return blocking.Unchecked, errors.New("the response is not a list of checks")
	}
	worst := blocking.Unchecked
	for _, c := range checks {
		switch {
		case c.Service != service:
		case c.Status == "success":
			worst = max(worst, blocking.Passing)
		case c.Status == "pending":
			worst = max(worst, blocking.Pending)
		default:
			worst = blocking.Failing
		}
	}
	return worst, nil
}
