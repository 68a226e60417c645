package api

import (
	"encoding/json"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// revisionOf returns the fleet's revision n, the current one for 0; nil when the fleet
// has none. Revisions that the state no longer has, also of deleted fleets, come from
// the archive.
func (s *Server) revisionOf(c *call, st *fsm.State, n uint64) (*fsm.Revision, error) {
	f, err := fleetOf(c, st)
	if err != nil {
		if problemOf(err).Code == wire.CodeFleetNotFound {
			return s.pastRevision(c, n, err)
		}
		return nil, err
	}
	if n == 0 && f.GetRevision() == 0 {
		return nil, nil
	}
	r, ok := st.Revision(f.GetTenant(), f.GetName(), n)
	if !ok {
		err := refuse(wire.CodeRevisionNotFound,
			"fleet %q has no revision %d in memory; its latest revision is %d", f.GetName(), n, f.GetRevision())
		if n > f.GetRevision() {
			return nil, err
		}
		return s.pastRevision(c, n, err)
	}
	return r, nil
}

// queriedRevision is revisionOf for the query parameter "revision".
func (s *Server) queriedRevision(c *call, st *fsm.State) (*fsm.Revision, error) {
	n, err := c.number("revision")
	if err != nil {
		return nil, err
	}
	return s.revisionOf(c, st, n)
}

// setRevisionHeader names the revision that a response shows; rev is nil for an empty fleet. A separate
// read of the fleet could return a later revision, and expect_revision would then miss a change.
func (c *call) setRevisionHeader(rev *fsm.Revision) {
	var n uint64
	if rev != nil {
		n = rev.Info.GetRevision()
	}
	c.w.Header().Set(wire.HeaderRevision, strconv.FormatUint(n, 10))
}

func (s *Server) resourceJSON(res *fsmpb.Resource) (wire.Resource, error) {
	message, err := s.message(res)
	if err != nil {
		return wire.Resource{}, err
	}
	out := wire.Resource{
		Type: fsm.ShortType(res.GetTypeUrl()), Name: res.GetName(), Version: res.GetVersion(),
		Index: res.GetIndex(), Aliases: res.GetAliases(), Resource: message,
	}
	if ttl := res.GetTtlMs(); ttl > 0 {
		out.TTL = (time.Duration(ttl) * time.Millisecond).String()
	}
	return out, nil
}

// typeParam returns the type URL of a type that a client names.
func typeParam(path, name string) (string, error) {
	if name != "" && !plausibleType(name) {
		p := refuse(wire.CodeUnknownType, "%q is neither a short type name (such as \"cluster\") nor a type URL", name)
		p.Errors = []wire.FieldError{{Path: path, Detail: p.Detail}}
		return "", p
	}
	if name == "" {
		return "", nil
	}
	return fsm.TypeURL(name), nil
}

// listResources lists the Envoy resources of a revision.
func listResources(s *Server, c *call, st *fsm.State) (any, error) {
	url, err := typeParam("query.type", c.query.Get("type"))
	if err != nil {
		return nil, err
	}
	p, rev, err := s.revisionPage(c, st, "resources")
	if err != nil {
		return nil, err
	}
	c.setRevisionHeader(rev)
	return resourcePage(p, rev, func(t string) bool { return fsm.IsServed(t) && (url == "" || t == url) }, s.resourceJSON)
}

// revisionPage returns the requested page of a list of a revision's contents, and that revision.
// All pages show the same revision, because the cursor contains its number.
func (s *Server) revisionPage(c *call, st *fsm.State, kind string) (page, *fsm.Revision, error) {
	n, err := c.number("revision")
	if err != nil {
		return page{}, nil, err
	}
	p, err := c.page(kind)
	if err != nil {
		return page{}, nil, err
	}
	var number string
	number, p.after, _ = strings.Cut(p.after, "\x00")
	if paged, err := strconv.ParseUint(number, 10, 64); err == nil && n == 0 {
		n = paged
	}
	rev, err := s.revisionOf(c, st, n)
	return p, rev, err
}

// resourcePage encodes a page from revisionPage with the resources of the selected types.
func resourcePage[Item any](
	p page, rev *fsm.Revision, selected func(url string) bool, item func(*fsmpb.Resource) (Item, error),
) (json.RawMessage, error) {
	key := func(res *fsmpb.Resource) string {
		return fmt.Sprintf("%d\x00%s", rev.Info.GetRevision(), sortKey(res))
	}
	rows, next := take(p, resourcesAfter(rev, selected, p.after), key, nil)
	return encode(p, rows, next, key, func(res *fsmpb.Resource) (Item, error) {
		p.call.chargeMessage(res.GetBody())
		return item(res)
	})
}

// sortKey orders a revision's resources by type and name.
func sortKey(res *fsmpb.Resource) string { return res.GetTypeUrl() + "\x00" + res.GetName() }

// resourcesAfter yields a revision's resources of the selected types, starting after a sort key.
func resourcesAfter(rev *fsm.Revision, selected func(url string) bool, after string) iter.Seq[*fsmpb.Resource] {
	afterURL, afterName, _ := strings.Cut(after, "\x00")
	return func(yield func(*fsmpb.Resource) bool) {
		for _, t := range rev.Types() {
			if !selected(t) || t < afterURL {
				continue
			}
			name := ""
			if t == afterURL {
				name = afterName
			}
			for res := range rev.ResourcesAfter(t, name) {
				if !yield(res) {
					return
				}
			}
		}
	}
}

func getResource(s *Server, c *call, st *fsm.State) (any, error) {
	url, err := typeParam("path.type", c.param("type"))
	if err != nil {
		return nil, err
	}
	rev, err := s.queriedRevision(c, st)
	if err != nil {
		return nil, err
	}
	c.setRevisionHeader(rev)
	res, ok := rev.Resource(url, c.param("name"))
	if !ok || !fsm.IsServed(url) {
		return nil, refuse(wire.CodeResourceNotFound, "fleet %q has no %s %q",
			c.param("fleet"), fsm.ShortType(url), c.param("name"))
	}
	c.chargeMessage(res.GetBody())
	return s.resourceJSON(res)
}
