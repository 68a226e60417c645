package released_test

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// The rules in this file update a recorded response with the changes that the clock or the node's own
// work has caused. Each rule needs evidence: a recorded deadline that the clock has passed, or a
// timestamp from the node's uptime. Without it, the recorded value is compared.

const day = 24 * time.Hour

// duringUptime reports whether a timestamp is from the node under test.
func (c comparison) duringUptime(value any) bool {
	return !at(value).Before(c.started) && !at(value).After(c.received)
}

// reached reports whether the clock has reached a recorded deadline.
func (c comparison) reached(deadline any) bool {
	return !at(deadline).IsZero() && !at(deadline).After(c.received)
}

// accept takes the new values of fields. A field that is now absent or empty remains a difference.
func accept(old, now object, names ...string) {
	for _, name := range names {
		if !slices.Contains([]any{nil, "", 0.0}, now[name]) {
			old[name] = now[name]
		}
	}
}

// rewind accepts that a restore lowers timestamps from the future to the time of the restore.
func (c comparison) rewind(old, now object) {
	for name, recorded := range old {
		if !c.duringUptime(now[name]) || !at(recorded).After(at(now[name])) {
			continue
		}
		old[name] = now[name]
		if problem := child(old, "problem"); problem != nil && name == "changed_at" {
			detail, _ := problem["detail"].(string)
			problem["detail"] = strings.Replace(detail, minute(recorded), minute(now[name]), 1)
		}
	}
}

// minute formats a timestamp as the description of a proxy's problem does.
func minute(value any) string { return at(value).UTC().Format("2006-01-02 15:04 UTC") }

// silentAgent accepts what a node concludes as its uptime grows without a report from an agent.
func silentAgent(old, now object) {
	delete(old, "report_pending")
	silent := []any{wire.AgentOffline, wire.AgentDeparted}
	stillSilent := slices.Contains(silent, old["state"]) && slices.Contains(silent, now["state"])
	if old["ephemeral"] == true && stillSilent {
		accept(old, now, "state")
	}
}

// expireJoinToken accepts that an active join token has expired.
func (c comparison) expireJoinToken(old, now object) {
	expired := old["state"] == wire.JoinTokenActive && now["state"] == wire.JoinTokenExpired
	if expired && c.reached(old["expires"]) {
		accept(old, now, "state")
	}
}

// expireProxy accepts that an expired certificate has become a disconnected proxy's main problem.
func (c comparison) expireProxy(old, now object) {
	expiry := old["certificate_expiry"]
	detail := "not connected since " + minute(old["changed_at"]) + ": its certificate expired at " + minute(expiry)
	if problem := child(old, "problem"); problem != nil && c.reached(expiry) {
		if child(now, "problem")["detail"] == detail {
			problem["detail"] = detail
		}
	}
}

// endRestartLoop accepts that a proxy's last three restarts are no longer within ten minutes of the clock.
func (c comparison) endRestartLoop(old, now object) {
	restarts := children(old, "restarts") // newest first
	if len(restarts) < 3 || now["restarting"] != nil {
		return
	}
	if c.received.Sub(at(restarts[2]["at"])) >= 10*time.Minute {
		delete(old, "restarting")
	}
}

// futurePresence accepts that a report has no averages for a period that has not begun.
func (c comparison) futurePresence(old, now object) {
	notBegun := c.duringUptime(now["to"]) && at(now["to"]).Before(at(old["from"]))
	if notBegun && old["connected"] != nil {
		old["connected"] = 0.0
	}
}

// issued returns the recorded status and secret of a managed certificate, or nil if it was not issued.
func (c comparison) issued(name any) (status, secret object) {
	text, _ := name.(string)
	status = child(c.recorded("/certificates/"+text), "status")
	if status["state"] != wire.CertificateValid {
		return nil, nil
	}
	return status, c.recorded("/secrets/" + text)
}

// leaf returns the first certificate of a secret.
func leaf(secret object) object {
	if chain := children(secret, "certificates"); len(chain) > 0 {
		return chain[0]
	}
	return nil
}

// mayRenew reports whether the node has a reason to replace a recorded certificate. Only a restored
// node can: the recorded data directory is read-only.
func (c comparison) mayRenew(name any) bool {
	status, secret := c.issued(name)
	postdated := at(leaf(secret)["not_before"]).After(c.started)
	return c.in == inBackup && (postdated || c.reached(status["renews"]))
}

// ageCertificate accepts the status of a certificate that was renewed, or is not valid at this time.
func (c comparison) ageCertificate(old, now object) {
	_, secret := c.issued(old["name"])
	if secret == nil {
		return
	}
	was, is := child(old, "status"), child(now, "status")
	invalid := at(leaf(secret)["not_before"]).After(c.started) || c.reached(was["expires"])
	waiting := is["state"] == wire.CertificateOrdering || is["state"] == wire.CertificateFailing
	switch {
	case invalid && waiting:
		accept(was, is, "state")
		delete(was, "renews") // shown only for a valid certificate
	case c.mayRenew(old["name"]) && at(is["renews"]).After(c.started):
		accept(was, is, "expires", "renews")
	}
}

// renewSecret accepts a new leaf certificate. Its names and its CA must stay, and renewHistory checks
// the version that it replaced.
func (c comparison) renewSecret(old, now object) {
	if c.mayRenew(old["name"]) && c.duringUptime(now["at"]) {
		accept(old, now, "at", "index", "version")
		accept(leaf(old), leaf(now), "fingerprint", "serial", "not_before", "not_after")
	}
}

// renewHistory expects the recorded version of a renewed secret at the top of its history.
func (c comparison) renewHistory(name string, old, now object) {
	versions := children(now, "items")
	justReplaced := len(versions) > 0 && c.duringUptime(versions[0]["until"])
	replaced := justReplaced || c.duringUptime(c.secret["at"])
	if !replaced || !c.mayRenew(name) {
		return
	}
	_, secret := c.issued(name)
	maps.DeleteFunc(secret, func(field string, _ any) bool { // these do not belong to a version
		return slices.Contains([]string{"tenant", "name", "index", "fleets"}, field)
	})
	earlier := children(old, "items")
	secret["n"] = float64(len(earlier) + 1)
	secret["until"] = c.secret["at"]
	if justReplaced {
		accept(secret, versions[0], "until")
	}
	setItems(old, append([]object{secret}, earlier...))
}

// ageExpiries accepts warnings about near expiries, renewed certificates, and disconnected proxies,
// which are listed once their certificates have expired.
func (c comparison) ageExpiries(old, now object) {
	expected := children(old, "items")
	for _, is := range children(now, "items") {
		name, _ := is["name"].(string)
		i := slices.IndexFunc(expected, func(was object) bool { return was["kind"] == is["kind"] && was["name"] == name })
		if i < 0 {
			if expiry := c.recorded("/proxies/" + name)["certificate_expiry"]; c.reached(expiry) {
				expected = append(expected, object{"kind": wire.ExpiryProxy, "name": name, "expires": expiry, "soon": true})
			}
			continue
		}
		was := expected[i]
		renewable := was["kind"] == wire.ExpirySecret && c.mayRenew(name)
		if renewable && at(is["expires"]).After(c.started) {
			accept(was, is, "expires")
		}
		notice := 7 * day
		if was["kind"] == wire.ExpiryIssuer {
			notice = 90 * day
		}
		if at(was["expires"]).Sub(c.received) <= notice {
			accept(was, is, "soon")
		}
	}
	slices.SortStableFunc(expected, func(a, b object) int { return at(a["expires"]).Compare(at(b["expires"])) })
	setItems(old, expected)
}
