package nomad

import (
	"slices"
	"strings"
	"testing"
)

func TestOwnChecks(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		service, registration string
		// checks have the form TASK:SERVICE.
		checks, want string
	}{
		"task name":          {"web", "web-web-http", "web:${NOMAD_TASK_NAME} db:${NOMAD_TASK_NAME}", "web:${NOMAD_TASK_NAME}"},
		"other task":         {"web", "a-web-http", "a:web b:web :web", "a:web"},
		"unchecked sibling":  {"metrics", "web-metrics-http", "web:${NOMAD_TASK_NAME} web:${NOMAD_JOB_NAME}", ""},
		"job and group":      {"shop-front", "group-front-shop-front-http", ":${NOMAD_JOB_NAME}-${NOMAD_GROUP_NAME}", ":${NOMAD_JOB_NAME}-${NOMAD_GROUP_NAME}"},
		"unknown variable":   {"eu-admin", "a-eu-admin-http", "a:${meta.x} a:${meta.x}-admin a:${meta.x}-db", "a:${meta.x}-admin"},
		"group beside task":  {"web", "group-front-web-http", "a:${meta.x}", ""},
		"group with a task":  {"web", "group-front-web-http", "a:web", "a:web"},
		"unknown form of ID": {"web", "", "a:web a:db", "a:web"},
	} {
		checks := map[string]check{}
		for _, text := range strings.Fields(c.checks) {
			task, service, _ := strings.Cut(text, ":")
			checks[text] = check{Group: "shop.front[0]", Task: task, Service: service}
		}
		var got []string
		for _, own := range registrationOf(c.service, instanceID("1", "_nomad-task-1-"+c.registration)).ownChecks(checks) {
			got = append(got, own.Task+":"+own.Service)
		}
		if !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: the checks are %q, want %q", name, got, c.want)
		}
	}
}

// FuzzServiceName checks that a name matches whatever its unknown variables expand to.
func FuzzServiceName(f *testing.F) {
	f.Add("${meta.a}-${NOMAD_TASK_NAME}-${meta.b}", "shop.front[0]", "eu")
	f.Add("", "", "")
	f.Fuzz(func(t *testing.T, service, allocation, value string) {
		literals := check{Group: allocation, Task: "web", Service: service}.serviceLiterals()
		if name := strings.Join(literals, value); !matches(literals, name) {
			t.Errorf("%q does not match %q", service, name)
		}
	})
}
