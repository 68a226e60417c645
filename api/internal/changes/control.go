package changes

import (
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// control makes a handler that asks something of the rollout under way. The answer has the newest
// revision: to abort a rollout or to retry one makes another.
func (s *Service) control(action fsmpb.ControlRollout_Action) rest.Handler {
	return func(c *rest.Call) (*rest.Response, error) {
		command := &fsmpb.ControlRollout{Tenant: c.Param("tenant"), Fleet: c.Param("fleet"), Action: action}
		var raw []byte
		var err error
		if command.ExpectRevision, err = c.QueryUint("expect_revision"); err != nil {
			return nil, err
		}
		if command.ExpectStep, err = c.QueryUint("expect_step"); err != nil {
			return nil, err
		}
		if command.Keep, err = c.QueryBool("keep"); err != nil {
			return nil, err
		}
		if command.RetryRevision, err = c.QueryUint("revision"); err != nil {
			return nil, err
		}
		if action == fsmpb.ControlRollout_PROMOTE {
			if raw, err = c.Body(); err != nil {
				return nil, err
			}
			if err := decodePromotion(raw, command); err != nil {
				return nil, err
			}
		}
		// An abort and a retry restore an earlier revision. The other actions create none.
		op := &fsmpb.Command_ControlRollout{ControlRollout: command}
		return s.change(c, pipeline.Submission{Command: &fsmpb.Command{Op: op}, Raw: raw, Kind: review.Rollback})
	}
}

// decodePromotion reads the body of a promotion; an absent one asks for the next step.
func decodePromotion(raw []byte, to *fsmpb.ControlRollout) error {
	var in wire.Promotion
	d := rest.DecodeBody(raw, &in)
	if in.Full {
		to.Action = fsmpb.ControlRollout_PROMOTE_FULL
	}
	return d.Err()
}
