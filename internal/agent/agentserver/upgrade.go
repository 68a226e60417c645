package agentserver

import (
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// upgradeReport extracts the facts that upgrades need, so that queries need not parse them.
func upgradeReport(facts *agentapi.Facts, now time.Time) *fsmpb.UpgradeReport {
	out := &fsmpb.UpgradeReport{
		InstalledVersion: shortText(facts.InstalledEnvoyVersion), Orders: facts.Orders,
		CannotOverlap: limitedText(facts.CannotOverlap, agentapi.MaxOrderDetail),
	}
	if order := facts.Order; order != nil {
		out.Order, out.OrderState = shortText(order.ID), shortText(string(order.State))
		out.OrderDetail = limitedText(order.Detail, agentapi.MaxOrderDetail)
	}
	if exit := facts.LastExit; exit != nil {
		out.CrashedAt, out.CrashedVersion = ago(now, exit.AgeSeconds), shortText(exit.EnvoyVersion)
	}
	return out
}
