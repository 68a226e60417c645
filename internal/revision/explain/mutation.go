package explain

import (
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	mutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/early_header_mutation/header_mutation/v3"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// mutateEarlyHeaders evaluates the early header mutations of a pass-through Gateway or a
// ClientTrafficPolicy.
func (x *exchange) mutateEarlyHeaders() error {
	for _, extension := range x.manager.GetEarlyHeaderMutationExtensions() {
		var config mutationv3.HeaderMutation
		if err := unpack(extension.GetTypedConfig(), &config); err != nil {
			return err
		}
		if extension.GetName() == generated.AddressMutation {
			for _, m := range config.GetMutations() {
				x.removeClientPort(m.GetAppend().GetHeader().GetKey())
			}
			continue
		}
		for _, m := range config.GetMutations() {
			if err := understood(m); err != nil {
				return err
			}
			if m.GetAppend() != nil {
				if err := x.addEarlyHeader(m.GetAppend()); err != nil {
					return err
				}
				continue
			}
			if name := strings.ToLower(m.GetRemove()); name != "" {
				delete(x.headers, name)
				continue
			}
			for _, name := range slices.Sorted(maps.Keys(x.headers)) {
				switch matches, _, err := x.matchString(m.GetRemoveOnMatch().GetKeyMatcher(), name); {
				case err != nil:
					return err
				case matches && name[0] == ':':
					return fmt.Errorf("explain cannot evaluate the removal of header %s", name)
				case matches:
					x.note("the listener removes header %s before routing", name)
					delete(x.headers, name)
				}
			}
		}
	}
	return nil
}

// removeClientPort has the effect of [generated.AddressMutation] on a header with one address. Lists
// do not matter, because no route can be evaluated that depends on X-Forwarded-For.
func (x *exchange) removeClientPort(header string) {
	if client, err := netip.ParseAddrPort(x.headers[header]); err == nil {
		x.headers[header] = client.Addr().Unmap().String()
	}
}

// formatCommand finds escaped percent signs, the command REQ, and the start of any other command.
var formatCommand = regexp.MustCompile(`%%|%REQ\(:?[-\w]+\)%|%`)

func (x *exchange) addEarlyHeader(option *corev3.HeaderValueOption) error {
	name, action := strings.ToLower(option.GetHeader().GetKey()), option.GetAppendAction()
	known := action == corev3.HeaderValueOption_APPEND_IF_EXISTS_OR_ADD || action == corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD
	value := formatCommand.ReplaceAllStringFunc(option.GetHeader().GetValue(), func(command string) string {
		if header, ok := strings.CutPrefix(command, "%REQ("); ok {
			return x.headers[headerKey(strings.TrimSuffix(header, ")%"))]
		}
		known = known && command == "%%"
		return "%"
	})
	if !known {
		return fmt.Errorf("explain cannot evaluate the early mutation of header %s", name)
	}
	if value == "" && !option.GetKeepEmptyValue() {
		return understood(option)
	}
	if old, present := x.headers[name]; present && action == corev3.HeaderValueOption_APPEND_IF_EXISTS_OR_ADD {
		value = old + "," + value
	}
	x.note("the listener sets header %s before routing", name)
	x.headers[name] = value
	return understood(option)
}
