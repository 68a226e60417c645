package workload

import (
	_ "embed"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
)

// additions must agree with adminPort and statusPort.
//
//go:embed bootstrap.yaml
var additions []byte

const (
	adminPort  = "9901"
	statusPort = 19001
)

// IsReservedPort reports whether the pods use a TCP port themselves, so that no listener can.
func IsReservedPort(port int) bool { return port == statusPort || strconv.Itoa(port) == adminPort }

// bootstrapArgument returns the bootstrap as an argument of the container. It is JSON with sorted keys,
// so it is deterministic, and the values that the kubelet inserts are always quoted.
func bootstrapArgument(in Input) (string, error) {
	generated, err := bootstrap.Envoy(bootstrap.Options{
		Proxy: "$(POD_NAME)", Tenant: literal(in.Tenant), Fleet: literal(in.Fleet), XDS: []string{literal(in.XDS)},
		Admin: "127.0.0.1:" + adminPort, MetricsInterval: 10 * time.Second,
		TLS: &bootstrap.TLS{Certificate: identityDir + "/" + certificateFile, Authority: identityDir + "/" + authorityFile},
	})
	if err != nil {
		return "", err
	}
	var base, added any
	if err := errors.Join(yaml.Unmarshal(generated, &base), yaml.Unmarshal(additions, &added)); err != nil {
		return "", err
	}
	text, err := json.MarshalIndent(merge(base, added), "", " ")
	return string(text), err
}

// literal keeps the kubelet from expanding variables in a part of an argument.
func literal(text string) string { return strings.ReplaceAll(text, "$", "$$") }

// merge combines JSON values like protobuf does: it merges objects, and concatenates lists.
func merge(base, added any) any {
	switch base := base.(type) {
	case map[string]any:
		fields, _ := added.(map[string]any)
		for name, value := range fields {
			base[name] = merge(base[name], value)
		}
		return base
	case []any:
		items, _ := added.([]any)
		return append(base, items...)
	}
	return added
}
