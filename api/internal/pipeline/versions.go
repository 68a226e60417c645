package pipeline

import (
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// ListVersions converts the previous versions of endpoints or of a secret into a list.
func ListVersions[Item any](past []*fsmpb.Past, item func(*fsmpb.Past) Item) wire.List[Item] {
	list := wire.List[Item]{Items: make([]Item, len(past))}
	for i, p := range past {
		list.Items[i] = item(p)
	}
	return list
}

// FindVersion returns the previous version with number n or, for 0, the newest one that differs
// from the current version. If there is none, the error has the code absent.
func FindVersion(past []*fsmpb.Past, n uint64, same func(*fsmpb.Past) bool, absent wire.Code, name string) (*fsmpb.Past, error) {
	for _, p := range past {
		if n == 0 && !same(p) || n > 0 && p.GetNumber() == n {
			return p, nil
		}
	}
	if n == 0 {
		return nil, problem.New(absent, "%q has no previous version", name)
	}
	return nil, problem.New(absent, "%q has no previous version %d, or that version is no longer kept", name, n)
}

// ReadRollback reads the body of a rollback of endpoints or of a secret, and returns a state in
// which to find its target.
func (s *Service) ReadRollback(c *rest.Call) (raw []byte, in wire.RollbackLive, st *fsm.State, err error) {
	if raw, err = c.Body(); err != nil {
		return nil, in, nil, err
	}
	if err := rest.DecodeBody(raw, &in).Err(); err != nil {
		return nil, in, nil, err
	}
	if st, err = s.node.ConfirmedState(c.Ctx); err != nil {
		return nil, in, nil, err
	}
	if _, err := rest.TenantOf(c, st); err != nil {
		return nil, in, nil, err
	}
	return raw, in, st, nil
}
