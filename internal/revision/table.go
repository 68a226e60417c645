package revision

import (
	"errors"
	"fmt"
	"iter"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
)

// Table is a route configuration that an entrance uses.
type Table struct {
	Entrance *Entrance
	// Scope is nil unless the entrance has scoped routes.
	Scope *Scope
	// Resource is the name that RDS requests, or "" for an inline table.
	Resource string
	// Generated is set if documents generated the table.
	Generated bool
	// Body is the encoded RouteConfiguration, or nil.
	Body []byte

	// Err says why the table cannot be followed. If its source is not known to be this control plane, Body
	// still has any stored table of that name, since a bootstrap may have another name for the nodes.
	Err error
	// OnDemandErr says why the virtual hosts that the table receives through VHDS cannot be followed.
	OnDemandErr error
	// onDemand is set if the table receives virtual hosts from this control plane through VHDS.
	onDemand bool
}

// Scope is a routing scope, which selects a table by a key in the request.
type Scope struct {
	Name string
	// Key has the fragments of the key.
	Key []string
	// Discovered is set if the scope is a resource of its own, which proxies receive through SRDS.
	Discovered bool
}

// Tables yields the route configurations of an entrance: none unless it routes HTTP, one for each scope
// if it has scoped routes, and otherwise one.
func (r *Reader) Tables(e *Entrance) iter.Seq[*Table] {
	return func(yield func(*Table) bool) {
		manager := e.Chains[0].Manager
		if manager == nil {
			return
		}
		if scopes := encoded.Last(manager, encoded.ManagerScopes); scopes != nil {
			r.yieldScopedTables(e, scopes, yield)
			return
		}
		t := &Table{Entrance: e, Generated: e.Listener.Generated}
		if rds := encoded.Last(manager, encoded.ManagerRDS); rds != nil {
			r.discoverTable(t, encoded.Text(rds, encoded.RDSName), encoded.Last(rds, encoded.RDSSource))
		} else {
			r.setBody(t, encoded.Last(manager, encoded.ManagerTable))
		}
		if r.err == nil {
			yield(t)
		}
	}
}

// yieldScopedTables yields the tables of an encoded ScopedRoutes.
func (r *Reader) yieldScopedTables(e *Entrance, scopes []byte, yield func(*Table) bool) {
	source := encoded.Last(scopes, encoded.ScopesRDSSource)
	yieldScope := func(body []byte, discovered bool) bool {
		if !r.mayScan(body) {
			return false
		}
		t := &Table{Entrance: e, Scope: readScope(body, discovered)}
		if inline := encoded.Last(body, encoded.ScopeTable); inline != nil {
			r.setBody(t, inline)
		} else {
			r.discoverTable(t, encoded.Text(body, encoded.ScopeTableName), source)
		}
		return r.err == nil && yield(t)
	}

	srds := encoded.Last(scopes, encoded.ScopesSRDS)
	switch {
	case srds == nil:
		for body := range encoded.Values(scopes, encoded.ScopesList, encoded.ListScopes) {
			if !yieldScope(body, false) {
				return
			}
		}
	case r.fromUs(encoded.Last(srds, encoded.SRDSSource)):
		for res := range r.revision.Resources(fsm.TypeScopedRoute) {
			if !yieldScope(res.GetBody(), true) {
				return
			}
		}
	case r.err == nil:
		yield(&Table{Entrance: e, Err: errors.New("the scoped routes do not come from this control plane")})
	}
}

func readScope(body []byte, discovered bool) *Scope {
	scope := &Scope{Name: encoded.Text(body, encoded.ScopeName), Discovered: discovered}
	for fragment := range encoded.Values(body, encoded.ScopeKey, encoded.KeyFragments) {
		scope.Key = append(scope.Key, encoded.Text(fragment, encoded.FragmentText))
	}
	return scope
}

// discoverTable completes a table that proxies request through RDS, from an encoded ConfigSource.
func (r *Reader) discoverTable(t *Table, name string, source []byte) {
	body, err := r.load(fsm.TypeRoute, name)
	if !r.fromUs(source) {
		err = fmt.Errorf("route configuration %s does not come from this control plane", name)
	}
	t.Resource = name
	t.Generated = r.revision.IsGenerated(name)
	t.Err = err
	r.setBody(t, body)
}

func (r *Reader) setBody(t *Table, body []byte) {
	if !r.mayScan(body) {
		return
	}
	t.Body = body
	if vhds := encoded.Last(body, encoded.TableVHDS); vhds != nil {
		t.onDemand = r.fromUs(encoded.Last(vhds, encoded.VHDSSource))
		if !t.onDemand {
			t.OnDemandErr = errors.New("the virtual hosts do not come from this control plane")
		}
	}
}

// HasVHDS reports whether the table receives virtual hosts through VHDS, from any source.
func (t *Table) HasVHDS() bool { return t.onDemand || t.OnDemandErr != nil }

// TableSettings returns the part of an encoded route configuration that applies to all its requests. The
// size limit for direct responses is not part of it, since it only lets Envoy accept certain routes.
func TableSettings(table []byte) []byte {
	return encoded.Without(table, encoded.TableName, encoded.TableHosts, encoded.TableBodyLimit)
}

// ScopeSettings returns an encoded scope whose inline table, if any, has only its [TableSettings].
func ScopeSettings(scope []byte) []byte {
	return encoded.Replace(scope, TableSettings, encoded.ScopeTable)
}
