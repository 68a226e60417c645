package impact

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rbacfilterv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// nameAddresses completes the phrase for a rule's new or changed allow list, as in "allow list changed
// (adds 10.1.0.0/16 and removes 10.0.0.0/8)".
func (d differences) nameAddresses(old, now *rule) {
	key := trait{Protection, "allow list"}
	if d[key] == "" || now.allowLists == nil {
		return
	}
	before, knowsBefore := old.allowedRanges()
	after, knowsAfter := now.allowedRanges()
	if !knowsBefore || !knowsAfter {
		return
	}
	var phrases []string
	switch added := onlyIn(after, before); {
	case added == nil:
	case old.allowLists == nil:
		phrases = append(phrases, list(added, ", "))
	default:
		phrases = append(phrases, "adds "+list(added, ", "))
	}
	if removed := onlyIn(before, after); removed != nil {
		phrases = append(phrases, "removes "+list(removed, ", "))
	}
	if phrases != nil {
		d[key] += " (" + list(phrases, " and ") + ")"
	}
}

// allowedRanges returns the address ranges in a rule's allow lists. It reports false if a list also denies or
// excludes ranges, or has some for the destination, because an added range might then mean the opposite.
func (r *rule) allowedRanges() (ranges map[string]bool, ok bool) {
	ranges = map[string]bool{}
	for _, config := range r.allowLists {
		var perRoute rbacfilterv3.RBACPerRoute
		if config.UnmarshalTo(&perRoute) != nil || effectOfRBAC(perRoute.GetRbac()).kinds&DenyList != 0 {
			return nil, false
		}
		err := protorange.Range(perRoute.ProtoReflect(), func(path protopath.Values) error {
			m, isMessage := path.Index(-1).Value.Interface().(protoreflect.Message)
			if !isMessage {
				return nil
			}
			cidr, isRange := m.Interface().(*corev3.CidrRange)
			if !isRange {
				return nil
			}
			if slices.ContainsFunc(path.Path, leavesAllowedClients) {
				return errOtherRange
			}
			ranges[fmt.Sprintf("%s/%d", cidr.GetAddressPrefix(), cidr.GetPrefixLen().GetValue())] = true
			return nil
		})
		if err != nil {
			return nil, false
		}
	}
	return ranges, true
}

var errOtherRange = errors.New("the range is not one of allowed clients")

func leavesAllowedClients(step protopath.Step) bool {
	field := step.FieldDescriptor()
	return field != nil && (field.Name() == "not_id" || field.Name() == "permissions")
}

// onlyIn returns the sorted items that only the first set has.
func onlyIn(set, other map[string]bool) (items []string) {
	for _, item := range slices.Sorted(maps.Keys(set)) {
		if !other[item] {
			items = append(items, item)
		}
	}
	return items
}
