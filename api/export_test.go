package api

import (
	"context"
	"time"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Routes is the table of routes.
func Routes() []Route { return routes() }

// DecodeChangeSet reads a change set.
func DecodeChangeSet(raw []byte, r Resources) (*fsmpb.ChangeFleet, error) {
	var to fsmpb.ChangeFleet
	if err := decode.CheckJSON(raw); err != nil {
		return nil, err
	}
	s := &Server{deps: Deps{Resources: r}, translations: translation.NewCache(func(time.Duration) {})}
	_, err := s.decodeChangeSet(context.Background(), raw, &to)
	return &to, err
}

// EncodeEvent makes an event's JSON.
func EncodeEvent(ev *fsmpb.Event) ([]byte, error) { return encodeEvent(ev) }
