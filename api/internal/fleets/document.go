package api

import (
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
)

// listDocuments lists the documents of a revision by ID, with their status.
func listDocuments(s *Server, c *call, st *fsm.State) (any, error) {
	p, rev, err := s.revisionPage(c, st, "documents")
	if err != nil {
		return nil, err
	}
	c.setRevisionHeader(rev)
	statuses, err := s.translations.Statuses(c.ctx, st, rev)
	if err != nil {
		return nil, err
	}
	isDocument := func(url string) bool { return url == fsm.TypeDocument }
	return resourcePage(p, rev, isDocument, func(res *fsmpb.Resource) (marshalled, error) {
		object, err := statuses.Object(res)
		return marshalled(object), err
	})
}

func getDocument(s *Server, c *call, st *fsm.State) (any, error) {
	rev, err := s.queriedRevision(c, st)
	if err != nil {
		return nil, err
	}
	c.setRevisionHeader(rev)
	id := c.param("id")
	res, ok := rev.Resource(fsm.TypeDocument, id)
	if !ok {
		closest := lint.ClosestName(id, mapped(rev.Resources(fsm.TypeDocument), (*fsmpb.Resource).GetName))
		return nil, refuse(wire.CodeDocumentNotFound, "fleet %q has no document %q%s", c.param("fleet"), id, lint.Suggestion(closest))
	}
	statuses, err := s.translations.Statuses(c.ctx, st, rev)
	if err != nil {
		return nil, err
	}
	return statuses.Object(res)
}
