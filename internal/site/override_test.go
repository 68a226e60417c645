package site

import (
	"fmt"
	"strings"
	"testing"
)

func (f *fleet) addPolicy(kind, namespace, spec string) {
	id := kind + "/" + namespace + "/mine"
	f.stored[id] = fmt.Appendf(nil, `{"kind":%q,"metadata":{"namespace":%q,"name":"mine"},"spec":{%s}}`, kind, namespace, spec)
}

func TestPoliciesThatOverrideOptions(t *testing.T) {
	const login = `{"basic_auth_user":["ann"]}`
	routes := func(rest string) string { return `"targetSelectors":[{"kind":"HTTPRoute"` + rest + `}]` }
	expression := func(operator, values string) string {
		return routes(`,"matchExpressions":[{"key":"ecp.internal/expose","operator":"` + operator + `","values":[` + values + `]}]`)
	}
	rule := func(name string) string {
		return `"targetRef":{"kind":"HTTPRoute","name":"a.test","sectionName":"` + name + `"}`
	}
	for overrides, specs := range map[bool][]string{
		true: {
			routes(""), routes(`,"matchLabels":{"ecp.internal/expose":"a.test"}`), rule("main"),
			expression("Exists", ""), expression("In", `"a.test"`), expression("NotIn", `"b.test"`),
		},
		false: {
			`"mergeType":"JSONMerge",` + routes(""), routes(`,"matchLabels":{"team":""}`), rule("health"), `"targetSelectors":[{"kind":"Gateway"}]`,
			expression("DoesNotExist", ""), expression("In", `"b.test"`), expression("NotIn", `"a.test"`),
		},
	} {
		for _, spec := range specs {
			t.Run(spec, func(t *testing.T) {
				f := newFleet(t)
				f.edit(routeID, `"rules":[{`, `"rules":[{"name":"health","matches":[{"method":"HEAD"}]},{"name":"main",`)
				f.addPolicy(security, "other", routes(""))
				f.addPolicy(security, "default", `"cors":{},`+spec)
				if overrides {
					f.refuses(login, "basic_auth_user")
				} else {
					f.patch(login)
				}
				if strings.Contains(fmt.Sprint(f.result.Notices), "no effect") != overrides {
					t.Errorf("the notices are %v", f.result.Notices)
				}
			})
		}
	}
}
