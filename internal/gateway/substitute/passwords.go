package substitute

import (
	_ "embed"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	basicauthv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/basic_auth/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

// Envoy's filter knows only {SHA} hashes, so a script replaces it for a file with an apr1 hash. The
// translator cannot choose between them, because a secret changes without a revision.
//
//go:embed passwords.lua
var passwordScript string

// maxPasswordBytes is the length of a password if the htpasswd file has apr1 hashes. A longer one gets 401.
const maxPasswordBytes = 256

// insertUsers does nothing to filters other than BasicAuth. Like insertKeys, it skips invalid entries.
func insertUsers(packed *anypb.Any, secrets []keyed, share allowance) {
	var stored basicauthv3.BasicAuth
	if packed.UnmarshalTo(&stored) != nil {
		return
	}
	var file []byte
	for _, secret := range secrets {
		file = append(append(file, secret.value(credentials.PasswordsKey)...), '\n')
	}
	users, _ := credentials.ParseUsers(file)
	file = credentials.FormatUsers(users)
	var filter proto.Message = &stored
	if slices.ContainsFunc(users, credentials.User.HasAPR1) {
		script := fmt.Sprintf("local FILE, USER_HEADER, MAX_PASSWORD, MAX_CHECKS, PERIOD = %s, %s, %d, %d, %d\n%s",
			luaString(file), luaString([]byte(stored.GetForwardUsernameHeader())), maxPasswordBytes,
			share.checks, share.seconds, passwordScript)
		filter = &luav3.Lua{
			DefaultSourceCode: &corev3.DataSource{Specifier: &corev3.DataSource_InlineString{InlineString: script}},
			// The user's name must not select another route, whose policies would be skipped.
			ClearRouteCache: wrapperspb.Bool(false),
		}
	} else if len(users) > 0 {
		stored.Users = &corev3.DataSource{Specifier: &corev3.DataSource_InlineBytes{InlineBytes: file}}
	}
	_ = anypb.MarshalFrom(packed, filter, proto.MarshalOptions{Deterministic: true}) // otherwise, it still admits nobody
}

// luaString returns a literal for UTF-8 text. It is at most twice as long as an htpasswd file.
func luaString(text []byte) []byte {
	out := []byte{'"'}
	for _, c := range text {
		switch {
		case c < ' ':
			out = fmt.Appendf(out, `\%03d`, c)
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		default:
			out = append(out, c)
		}
	}
	return append(out, '"')
}
