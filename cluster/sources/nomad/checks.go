package nomad

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/cluster/sources/blocking"
)

// health reads the checks of an instance's allocation. Nomad keeps a registration whatever its
// checks say, and only the client that runs the allocation knows their results.
func health(get func(string) ([]byte, error), service string, x blocking.Instance) (blocking.Health, error) {
	r := registrationOf(service, x.ID)
	raw, err := get("/v1/client/allocation/" + url.PathEscape(r.allocation) + "/checks")
	// Registrations can outlive their allocation. Nomad before 1.4 returns a different 404 for all checks.
	if refused, ok := errors.AsType[*blocking.StatusError](err); ok &&
		refused.Code == http.StatusNotFound && strings.Contains(refused.Body, "Unknown allocation") {
		return blocking.Failing, nil
	}
	if err != nil {
		return blocking.Unchecked, err
	}
	var checks map[string]check
	if json.Unmarshal(raw, &checks) != nil {
		return blocking.Unchecked, errors.New("the response is not a list of checks")
	}
	if len(checks) == 0 {
		return allocationHealth(get, r.allocation)
	}
	worst := blocking.Unchecked
	for _, c := range r.ownChecks(checks) {
		switch c.Status {
		case "success":
			worst = max(worst, blocking.Passing)
		case "pending":
			worst = max(worst, blocking.Pending)
		default:
			worst = blocking.Failing
		}
	}
	return worst, nil
}

// allocationHealth tells a stopped allocation, whose checks Nomad deletes, from one without checks.
func allocationHealth(get func(string) ([]byte, error), id string) (blocking.Health, error) {
	raw, err := get("/v1/allocation/" + url.PathEscape(id))
	if err != nil {
		return blocking.Unchecked, err
	}
	var allocation struct{ DesiredStatus, ClientStatus string }
	if json.Unmarshal(raw, &allocation) != nil {
		return blocking.Unchecked, errors.New("the response is not an allocation")
	}
	stopping := slices.Contains([]string{"stop", "evict"}, allocation.DesiredStatus)
	stopped := slices.Contains([]string{"complete", "failed", "lost"}, allocation.ClientStatus)
	if stopping || stopped {
		return blocking.Failing, nil
	}
	return blocking.Unchecked, nil
}

// registration identifies an instance of a service.
type registration struct {
	service, allocation string
	// name is the end of the registration's ID: TASK-SERVICE-PORT, or group-GROUP-SERVICE-PORT for a
	// group's service. No other field has the task. It is empty if the ID has another form.
	name string
}

// instanceID returns the blocking.Instance.ID of a registration. registrationOf decodes it.
func instanceID(allocation, registrationID string) string {
	name, ok := strings.CutPrefix(registrationID, "_nomad-task-"+allocation+"-")
	if !ok {
		return allocation
	}
	return allocation + "/" + name
}

func registrationOf(service, id string) registration {
	allocation, name, _ := strings.Cut(id, "/")
	return registration{service: service, allocation: allocation, name: name}
}

// check is the latest result of a check. It does not name a port, so all registrations that a task
// has for one service share their checks.
type check struct {
	// Group is the name of the allocation: JOB.GROUP[INDEX].
	Group string
	Task  string
	// Service is the name as the job has it, with variables such as ${NOMAD_TASK_NAME}.
	Service string
	Status  string
}

// ownChecks returns the checks of a registration. If several service names match, such as ${A} and
// ${A}-admin, the name with the most literal text is the registration's.
func (r registration) ownChecks(all map[string]check) (own []check) {
	longest := 0
	for _, c := range all {
		literals := c.serviceLiterals()
		if !r.hasOwnerOf(c) || !matches(literals, r.service) {
			continue
		}
		switch length := len(strings.Join(literals, "")); {
		case length > longest:
			longest = length
			own = []check{c}
		case length == longest:
			own = append(own, c)
		}
	}
	return own
}

// hasOwnerOf reports whether a registration may be from the same task or group as a check.
func (r registration) hasOwnerOf(c check) bool {
	switch {
	case c.Task != "" && strings.HasPrefix(r.name, c.Task+"-"+r.service+"-"):
		return true
	case r.name == "", strings.HasPrefix(r.name, "group-"):
		// A group's service may name a task too, and its checks then have that task.
		return c.Task == "" || c.Service == r.service
	}
	return false
}

// variable matches an interpolation in a service name.
var variable = regexp.MustCompile(`\$\{[^}]*\}`)

// serviceLiterals expands the variables in a check's service name whose values the check reveals,
// and returns the text around the other variables.
func (c check) serviceLiterals() []string {
	// A job or group that is part of a service name has no dot in its own name.
	allocation, _, _ := strings.Cut(c.Group, "[")
	names := strings.Split(allocation, ".")
	known := map[string]string{
		"${NOMAD_JOB_ID}":     names[0],
		"${NOMAD_JOB_NAME}":   names[0],
		"${NOMAD_GROUP_NAME}": names[len(names)-1],
		"${NOMAD_TASK_NAME}":  c.Task,
	}
	expanded := variable.ReplaceAllStringFunc(c.Service, func(name string) string {
		return cmp.Or(known[name], name)
	})
	return variable.Split(expanded, -1)
}

// matches reports whether a name consists of the literals, with any text between them.
func matches(literals []string, name string) bool {
	if len(literals) == 1 {
		return name == literals[0]
	}
	rest, ok := strings.CutPrefix(name, literals[0])
	if !ok {
		return false
	}
	last := len(literals) - 1
	for _, literal := range literals[1:last] {
		if _, rest, ok = strings.Cut(rest, literal); !ok {
			return false
		}
	}
	return strings.HasSuffix(rest, literals[last])
}
