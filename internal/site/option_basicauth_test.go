package site

import "testing"

func TestHideCredentials(t *testing.T) {
	f := newFleet(t)
	if f.try(`{"hide_credentials":true}`, false) == nil {
		t.Error("a site without passwords accepted the option")
	}
	f.patch(`{"basic_auth_user":["ann"],"hide_credentials":true}`)
	f.patch(`{}`, "hide_credentials")
	f.has(securityID, "basicAuth", "!settings")
	f.patch(`{"hide_credentials":true}`)
	f.patch(`{"basic_auth_user":["bob"]}`)
	f.hasSpec(plainSpec + `,"hide_credentials":true}`)

	f.edit(securityID, `:true`, `:true,\"realm\":\"Staff\"`)
	f.patch(`{}`, "hide_credentials")
	f.has(securityID, "Staff", "!hideCredentials")
	f.patch(`{}`, "basic_auth")
	f.has(securityID, "!Policy")
}
