package api

import (
	"fmt"

	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/credentials"
)

// passwordFile returns the htpasswd file in an encoded secret, which is empty if there is none.
func passwordFile(plain []byte) ([]byte, error) {
	var secret tlsv3.Secret
	err := proto.Unmarshal(plain, &secret)
	file := secret.GetGenericSecret().GetSecrets()[credentials.PasswordsKey]
	return append([]byte(file.GetInlineString()), file.GetInlineBytes()...), err
}

// checkPasswords refuses a secret with users that older nodes would not send to their proxies. It uses
// those nodes' error code, on which every Kubernetes controller revokes the previous passwords.
func (s *Server) checkPasswords(plain []byte) []wire.FieldError {
	if s.deps.Cluster.State().FeatureLevel() >= fsm.LevelApplications {
		return nil
	}
	if file, _ := passwordFile(plain); credentials.IsPlainSHA(file) {
		return nil
	}
	return []wire.FieldError{{Path: "generic_secret.secrets", Code: wire.CodeInvalidResource, Detail: fmt.Sprintf(
		"apr1 hashes and comments after a hash require feature level %d: run `ecpctl cluster finalize`, or use `htpasswd -s`",
		fsm.LevelApplications)}}
}
