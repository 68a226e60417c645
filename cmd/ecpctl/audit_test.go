package main

import (
	"net/http"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestAuditShowsGrantsAndApprovals(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.onFunc("GET /cluster/audit", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		reply(w, 200, wire.Audit{Items: []wire.AuditEntry{
			{
				What: "binding_put", Detail: "web",
				Grant:         &wire.AuditGrant{Role: "operator", Tenant: "shop", Fleet: "edge", Group: "devs"},
				PreviousGrant: &wire.AuditGrant{Role: "admin", Subject: "bob"},
			},
			{What: "revision_created", Detail: "revision 2", Approval: "skipped"},
			{What: "putFleet", Outsider: true},
		}})
	})
	ecpctl(t, s.url, "", "audit").exits(cli.ExitDone).prints(
		"web, operator of fleet shop/edge for group devs, was admin of the cluster for bob",
		"revision 2, approval skipped", "the caller has no role in this tenant")
	ecpctl(t, s.url, "", "audit", "-o", "csv").exits(cli.ExitDone).prints(
		"detail,grant.role,", ",web,operator,shop,edge,,devs,,admin,,,bob,", ",skipped,")
}
