package fleets

import (
	"encoding/json"
	"fmt"
	"iter"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// revisionOf returns the fleet's revision n, the current one for 0; nil when the fleet
// has none. Revisions that the state no longer has, also of deleted fleets, come from
// the archive.
func (s *Service) revisionOf(c *rest.Call, st *fsm.State, n uint64) (*fsm.Revision, error) {
	f, err := rest.FleetOf(c, st)
	if err != nil {
		if problem.From(err).Code == wire.CodeFleetNotFound {
			return s.pastRevision(c, st, n, err)
		}
		return nil, err
	}
	if n == 0 && f.GetRevision() == 0 {
		return nil, nil
	}
	r, ok := st.Revision(f.GetTenant(), f.GetName(), n)
	if !ok {
		err := problem.New(wire.CodeRevisionNotFound,
			"fleet %q has no revision %d in memory; its latest revision is %d", f.GetName(), n, f.GetRevision())
		if n > f.GetRevision() {
			return nil, err
		}
		return s.pastRevision(c, st, n, err)
	}
	return r, nil
}

// QueriedRevision returns the revision that the query parameter "revision" names, or else the
// current one. It returns nil for a fleet without revisions.
func (s *Service) QueriedRevision(c *rest.Call, st *fsm.State) (*fsm.Revision, error) {
	n, err := c.QueryUint("revision")
	if err != nil {
		return nil, err
	}
	return s.revisionOf(c, st, n)
}

// setRevisionHeader names the revision that a response shows; rev is nil for an empty fleet. A separate
// read of the fleet could return a later revision, and expect_revision would then miss a change.
func setRevisionHeader(c *rest.Call, rev *fsm.Revision) {
	var n uint64
	if rev != nil {
		n = rev.Info.GetRevision()
	}
	c.Writer.Header().Set(wire.HeaderRevision, strconv.FormatUint(n, 10))
}

func (s *Service) resourceJSON(res *fsmpb.Resource) (wire.Resource, error) {
	message, err := rest.MessageJSON(s.deps.Resources, res)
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

// listResources lists the Envoy resources of a revision.
func (s *Service) listResources(c *rest.Call, st *fsm.State) (any, error) {
	url, err := rest.ParseType("query.type", c.Query.Get("type"))
	if err != nil {
		return nil, err
	}
	p, rev, err := s.revisionPage(c, st, "resources")
	if err != nil {
		return nil, err
	}
	setRevisionHeader(c, rev)
	return resourcePage(p, rev, func(t string) bool { return fsm.IsServed(t) && (url == "" || t == url) }, s.resourceJSON)
}

// revisionPage returns the requested page of a list of a revision's contents, and that revision.
// All pages show the same revision, because the cursor contains its number.
func (s *Service) revisionPage(c *rest.Call, st *fsm.State, kind string) (rest.Page, *fsm.Revision, error) {
	n, err := c.QueryUint("revision")
	if err != nil {
		return rest.Page{}, nil, err
	}
	p, err := c.Page(kind)
	if err != nil {
		return rest.Page{}, nil, err
	}
	var number string
	number, p.After, _ = strings.Cut(p.After, "\x00")
	if paged, err := strconv.ParseUint(number, 10, 64); err == nil && n == 0 {
		n = paged
	}
	rev, err := s.revisionOf(c, st, n)
	return p, rev, err
}

// resourcePage encodes a page from revisionPage with the resources of the selected types.
func resourcePage[Item any](
	p rest.Page, rev *fsm.Revision, selected func(url string) bool, item func(*fsmpb.Resource) (Item, error),
) (json.RawMessage, error) {
	key := func(res *fsmpb.Resource) string {
		return fmt.Sprintf("%d\x00%s", rev.Info.GetRevision(), sortKey(res))
	}
	rows, next := rest.TakePage(p, resourcesAfter(rev, selected, p.After), key, nil)
	return rest.EncodePage(p, rows, next, key, func(res *fsmpb.Resource) (Item, error) {
		p.Call.ChargeMessage(res.GetBody())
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

func (s *Service) getResource(c *rest.Call, st *fsm.State) (any, error) {
	url, err := rest.ParseType("path.type", c.Param("type"))
	if err != nil {
		return nil, err
	}
	rev, err := s.QueriedRevision(c, st)
	if err != nil {
		return nil, err
	}
	setRevisionHeader(c, rev)
	res, ok := rev.Resource(url, c.Param("name"))
	if !ok || !fsm.IsServed(url) {
		return nil, problem.New(wire.CodeResourceNotFound, "fleet %q has no %s %q",
			c.Param("fleet"), fsm.ShortType(url), c.Param("name"))
	}
	c.ChargeMessage(res.GetBody())
	return s.resourceJSON(res)
}

// pastRevision returns a revision that the state no longer holds from the archive. err
// is the answer without an archive.
func (s *Service) pastRevision(c *rest.Call, st *fsm.State, n uint64, err error) (*fsm.Revision, error) {
	if s.deps.Archive == nil || n == 0 {
		return nil, err
	}
	r, missing := s.deps.Archive.Revision(c.Ctx, c.Param("tenant"), c.Param("fleet"), n)
	switch {
	case missing == nil && s.isBeyondState(c, st, r):
		return nil, err
	case missing == nil:
		return r, nil
	case fsm.CodeOf(missing) == fsm.CodeRevisionNotFound && problem.From(err).Code == wire.CodeFleetNotFound:
		return nil, err
	}
	return nil, s.node.ArchiveError(c, missing)
}

// isBeyondState reports whether this node must not show an archived revision, because it is cut off and
// its state is older.
func (s *Service) isBeyondState(c *rest.Call, st *fsm.State, r *fsm.Revision) bool {
	if r.Info.GetAt() <= st.Stamp() {
		return false
	}
	_, isCutOff := s.node.ArchiveEnd(c)
	return isCutOff
}
