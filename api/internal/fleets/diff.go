package fleets

import (
	"cmp"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// ChangesJSON separates the changes to Envoy resources from those to documents. It omits the
// translation inputs, which are internal.
func ChangesJSON(changes []*fsmpb.Change) (resources, documents []wire.Change) {
	resources = []wire.Change{}
	for _, c := range changes {
		change := wire.Change{Op: OpJSON(c.GetOp()), Type: rest.TypeName(c.GetTypeUrl()), Name: c.GetName(), Version: c.GetVersion()}
		if c.GetTypeUrl() == fsm.TypeDocument {
			documents = append(documents, change)
		} else if fsm.IsServed(c.GetTypeUrl()) {
			resources = append(resources, change)
		}
	}
	return resources, documents
}

// OpJSON returns the name of an operation in a [wire.Change].
func OpJSON(op fsmpb.Change_Op) string {
	switch op {
	case fsmpb.Change_ADDED:
		return wire.OpAdded
	case fsmpb.Change_UPDATED:
		return wire.OpUpdated
	default:
		return wire.OpRemoved
	}
}

// AddContent adds the old and new content to the changes that are not omitted, up to a total of
// wire.MaxPageBytes. It stops when the context is done.
func (s *Service) AddContent(c *rest.Call, from, to *fsm.Revision, lists ...[]wire.Change) (err error) {
	size := 0
	for _, changes := range lists {
		for i := range changes {
			change := &changes[i]
			change.Omitted = change.Omitted || size > wire.MaxPageBytes
			if change.Omitted {
				continue
			}
			if change.Before, err = s.content(c, from, change); err != nil {
				return err
			}
			if change.After, err = s.content(c, to, change); err != nil || c.Ctx.Err() != nil {
				return cmp.Or(err, c.Ctx.Err())
			}
			size += len(change.Before) + len(change.After)
		}
	}
	return nil
}

// content returns the subject of a change as JSON, or nil if the revision does not have it.
func (s *Service) content(c *rest.Call, rev *fsm.Revision, change *wire.Change) ([]byte, error) {
	url := fsm.TypeURL(change.Type)
	if change.Type == wire.TypeDocument {
		url = fsm.TypeDocument
	}
	res, ok := rev.Resource(url, change.Name)
	if !ok {
		return nil, nil
	}
	c.ChargeMessage(res.GetBody())
	if change.Type == wire.TypeDocument {
		return translation.Object(res)
	}
	return rest.MessageJSON(s.deps.Resources, res)
}
