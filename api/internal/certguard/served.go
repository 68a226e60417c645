package certguard

import (
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision"
)

// Served finds the certificates that a revision presents for server names. It reads only the chains for
// the first name. For further names, as in a set of sites, it reads all once. The zero value is ready for use.
type Served struct {
	revision  *fsm.Revision
	listeners []listenerChains
	// only is the one name that listeners has the chains for, or "" for all.
	only string
}

// listenerChains has a listener's chains with server names, and one without, which may be nil.
type listenerChains struct {
	byName  names.ServerNames[*revision.Chain]
	unnamed *revision.Chain
}

// Secrets returns the secrets of the chains that a server name selects in a revision, which may be nil.
// It ignores raw listeners, whose ports a site cannot share.
func (s *Served) Secrets(rev *fsm.Revision, host string) (secrets []string) {
	switch {
	case rev != s.revision:
		*s = Served{revision: rev, listeners: readChains(rev, revision.FocusOnSites(host)), only: host}
	case s.only != "" && s.only != host:
		*s = Served{revision: rev, listeners: readChains(rev, nil)}
	}
	for _, l := range s.listeners {
		chain, found := l.byName.Find(host)
		if !found {
			chain = l.unnamed
		}
		if chain == nil {
			continue
		}
		for _, secret := range certificatesOf(chain) {
			secrets = append(secrets, string(secret))
		}
	}
	return secrets
}

func readChains(rev *fsm.Revision, focus *revision.Focus) (all []listenerChains) {
	for listener := range revision.NewReader(rev, nil).WithFocus(focus).Listeners() {
		servesSites := listener.Generated && !listener.IsRepetition()
		if !servesSites || !slices.ContainsFunc(listener.Chains, hasCertificates) {
			continue
		}
		l := listenerChains{byName: names.ServerNames[*revision.Chain]{}}
		for _, chain := range listener.Chains {
			if len(chain.ServerNames) == 0 {
				l.unnamed = chain
			}
			for _, name := range chain.ServerNames {
				l.byName[name] = chain
			}
		}
		all = append(all, l)
	}
	return all
}
