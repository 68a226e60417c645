package fleets

import (
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
)

// listDocuments lists the documents of a revision by ID, with their status.
func (s *Service) listDocuments(c *rest.Call, st *fsm.State) (any, error) {
	p, rev, err := s.revisionPage(c, st, "documents")
	if err != nil {
		return nil, err
	}
	setRevisionHeader(c, rev)
	statuses, err := s.deps.Translations.Statuses(c.Ctx, st, rev)
	if err != nil {
		return nil, err
	}
	isDocument := func(url string) bool { return url == fsm.TypeDocument }
	return resourcePage(p, rev, isDocument, func(res *fsmpb.Resource) (rest.RawItem, error) {
		object, err := statuses.Object(res)
		return rest.RawItem(object), err
	})
}

func (s *Service) getDocument(c *rest.Call, st *fsm.State) (any, error) {
	rev, err := s.QueriedRevision(c, st)
	if err != nil {
		return nil, err
	}
	setRevisionHeader(c, rev)
	id := c.Param("id")
	res, ok := rev.Resource(fsm.TypeDocument, id)
	if !ok {
		closest := lint.ClosestName(id, rest.MapSeq(rev.Resources(fsm.TypeDocument), (*fsmpb.Resource).GetName))
		return nil, problem.New(wire.CodeDocumentNotFound, "fleet %q has no document %q%s", c.Param("fleet"), id, lint.Suggestion(closest))
	}
	statuses, err := s.deps.Translations.Statuses(c.Ctx, st, rev)
	if err != nil {
		return nil, err
	}
	return statuses.Object(res)
}
