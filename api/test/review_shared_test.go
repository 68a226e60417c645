package api_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// team is a caller in a tenant that several teams share.
type team struct {
	r     *rig
	fleet string
	token string
}

// newTeams returns the operators of the fleets red and blue, and an admin who works on the fleet green.
func newTeams(t *testing.T) (red, blue, admin team) {
	t.Helper()
	r := newRig(t, withSecret, withEnvoy, withSealer)
	admin = team{r, "green", mint(t, "root", "", "admin")}
	red = team{r, "red", mint(t, "rosa", "default", "operator", func(c *api.Claims) { c.Fleet = "red" })}
	blue = team{r, "blue", mint(t, "bob", "default", "operator", func(c *api.Claims) { c.Fleet = "blue" })}
	for _, x := range []team{red, blue, admin} {
		r.put("/api/v1/tenants/default/fleets/"+x.fleet, "", "Authorization", admin.token).is(201)
	}
	return red, blue, admin
}

// refer points a cluster of the team's fleet to a service.
func (x team) refer(cluster, service, query string) *reply {
	x.r.t.Helper()
	return x.r.post("/api/v1/tenants/default/fleets/"+x.fleet+"/changes"+query, `{"upsert":[`+eds(cluster, service)+`]}`,
		"Authorization", x.token, wire.HeaderReview, "true")
}

func (x team) write(service, address string) {
	x.r.t.Helper()
	x.r.put("/api/v1/tenants/default/endpoints/"+service, assignmentOf(service, address), "Authorization", x.token).findsNothing()
}

// leaveEndpoints stores the service db as the operator of a fleet that no longer uses it.
func (r *rig) leaveEndpoints() {
	web, _ := r.ledger.state().Endpoints("default", "web")
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_PutEndpoints{PutEndpoints: &fsmpb.PutEndpoints{
		Tenant: "default", Service: "db", Body: web.GetBody(), Hash: web.GetHash(), Within: []string{"red"},
	}}})
}

// findsShared checks that a response has the finding about the service db, and does not name the red team.
func (r *reply) findsShared(text string) {
	r.t.Helper()
	r.finds(wire.CodeSharedService, "service db", text)
	if finding := reviewed(r)[0]; strings.Contains(finding, " red") || strings.Contains(finding, "rosa") {
		r.t.Errorf("the finding names the other team: %s", finding)
	}
}

func TestFindingForAServiceOfAnotherFleet(t *testing.T) {
	t.Parallel()
	red, blue, admin := newTeams(t)
	admin.write("db", "10.0.0.1:80")
	red.refer("a", "db", "").findsNothing()
	red.write("db", "10.0.0.2:80")

	blue.refer("a", "db", "?dry_run=true").findsShared("another fleet")
	blue.refer("a", "db", "").findsShared("another fleet")
	blue.refer("b", "db", "").findsNothing() // only the first reference is news
	admin.refer("a", "db", "").findsNothing()
}

func TestFindingForEndpointsThatAnotherTeamLeft(t *testing.T) {
	t.Parallel()
	for name, overwrite := range map[string]func(red team){
		"put": func(red team) { red.write("db", "10.0.0.2:80") },
		"apply": func(red team) {
			body := `{"endpoints":[` + assignmentOf("db", "10.0.0.2:80") + `]}`
			red.r.post("/api/v1/tenants/default/apply", body, "Authorization", red.token).is(200)
		},
	} {
		t.Run(name, func(t *testing.T) {
			red, blue, admin := newTeams(t)
			admin.write("db", "10.0.0.1:80")
			red.refer("a", "db", "").findsNothing()
			overwrite(red)
			red.refer("a", "other", "").findsNothing()
			red.refer("a", "db", "?dry_run=true").findsNothing() // the endpoints are its own

			// The finding does not depend on the other fleet's history.
			admin.r.delete("/api/v1/tenants/default/fleets/red", "Authorization", admin.token).is(200)
			blue.refer("a", "db", "?dry_run=true").findsShared("wrote")
			admin.refer("a", "db", "?dry_run=true").findsShared("wrote")

			admin.write("db", "10.0.0.1:80")
			blue.refer("a", "db", "").findsNothing()
		})
	}
}
