//go:build linux

package envoy

import (
	"context"
	"regexp"
)

// Outcomes counts what became of one listener's clients.
type Outcomes struct {
	Connections uint64 `json:"connections"`
	// Successes are 2xx and 3xx responses, and Errors are 5xx responses.
	Successes uint64 `json:"successes"`
	Errors    uint64 `json:"errors"`
	// Refusals are 4xx responses, failed TLS handshakes and rejected connections.
	Refusals uint64 `json:"refusals"`
}

// Since returns the outcomes that followed an earlier count.
func (o Outcomes) Since(earlier Outcomes) Outcomes {
	return Outcomes{
		Connections: o.Connections - min(o.Connections, earlier.Connections),
		Successes:   o.Successes - min(o.Successes, earlier.Successes),
		Errors:      o.Errors - min(o.Errors, earlier.Errors),
		Refusals:    o.Refusals - min(o.Refusals, earlier.Refusals),
	}
}

var outcomeStat = regexp.MustCompile(`^listener\.(.+?)\.(?:http\..*\.downstream_rq_([2-5])xx|` +
	`(worker_\d+\.)?(downstream_cx_total)|(ssl\.(?:connection_error|fail_verify_\w+))|` +
	`no_filter_chain_match|downstream_(?:listener_filter_error|cx_overload_reject|(?:global_)?cx_overflow))$`)

// Outcomes returns each listener's counts since Envoy started, without the admin interface and the
// agent's listeners. The keys are the listeners' names in the statistics.
func (a Admin) Outcomes(ctx context.Context) (map[string]Outcomes, error) {
	stats, err := a.usedStats(ctx, outcomeStat.String())
	if err != nil {
		return nil, err
	}
	listeners := map[string]Outcomes{}
	for name, n := range stats {
		m := outcomeStat.FindStringSubmatch(name)
		if m == nil || m[1] == "admin" || m[1] == "admin.main_thread" || IsInternal(m[1]) {
			continue
		}
		o := listeners[m[1]]
		switch class, perWorker, accepted, handshake := m[2], m[3] != "", m[4] != "", m[5] != ""; {
		case perWorker:
		case accepted:
			o.Connections += n
		case class == "2", class == "3":
			o.Successes += n
		case class == "5":
			o.Errors += n
		case class == "4", handshake:
			o.Refusals += n
		default: // Envoy's own total omits rejected connections.
			o.Connections, o.Refusals = o.Connections+n, o.Refusals+n
		}
		listeners[m[1]] = o
	}
	return listeners, nil
}
