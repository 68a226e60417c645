// Package migration has the commands that move Ingresses from ingress-nginx to Gateway API documents.
// They run the converter and the translator in the calling process, and never print a Secret's value.
package migration

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/cmd/internal/printable"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// Command returns the command "ingress".
func Command() *cobra.Command { return newCommand(document.NewValidator()) }

func newCommand(validator *document.Validator) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "ingress",
		Short:   "Check and convert the Ingresses of ingress-nginx",
		Example: "  envoy-control-plane ingress check -f deploy/examples/ingress",
		Args:    cobra.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(checkCommand(&migration{validator: validator}), convertCommand(&migration{validator: validator}))
	return cmd
}

// migration has the flags that both commands share, their input and its conversion.
type migration struct {
	files     manifest.Input
	classes   []string
	legacy    bool
	validator *document.Validator

	*input
	*ingress.Result

	// usage is [gateway.Result.Usage], or 0 if the limit is exceeded.
	usage float64
	// classError is the result of [migration.blockContested].
	classError error
	// backends is the result of [migration.findBackends].
	backends map[string][]backendUse
}

func (m *migration) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVarP(&m.files.Paths, "filename", "f", nil, "`FILE`, directory, or - for standard input; repeatable")
	flags.BoolVarP(&m.files.Recursive, "recursive", "R", false, "read directories recursively")
	flags.StringSliceVar(&m.classes, "class", []string{"nginx", kinds.NoIngressClass}, "`CLASSES` of the Ingresses; _ stands for those without a class")
	flags.BoolVar(&m.legacy, "legacy", false, "keep the differences of a fleet without the feature ingress-parity")
}

// convert reads, converts and translates the input.
func (m *migration) convert(cmd *cobra.Command, args []string) (err error) {
	m.files.Paths, m.files.Stdin = append(m.files.Paths, args...), cmd.InOrStdin() // the shell expands -f *.yaml to several arguments
	if len(m.files.Paths) == 0 {
		return config.UsageError{Err: errors.New("-f is required: specify a file, a directory, or - for standard input")}
	}
	if m.input, err = read(m.files); err != nil {
		return err
	}
	if err := m.selectClasses(m.classes, cmd.Flags().Changed("class")); err != nil {
		return err
	}
	for _, warning := range m.warnings {
		say(cmd.ErrOrStderr(), "warning: %s", warning)
	}
	m.Legacy = m.legacy
	if m.Result, err = ingress.Convert(m.Input); err != nil {
		return err
	}
	m.classError = m.blockContested()
	m.reportStreamPorts()
	m.backends = m.findBackends()
	return m.translate(cmd.Context())
}

func checkCommand(m *migration) *cobra.Command {
	var strict bool
	var output, before, after string
	cmd := &cobra.Command{
		Use:   "check -f FILE|DIR|-",
		Short: "List the differences from ingress-nginx for each Ingress",
		Long: `Report how Ingresses would behave in a fleet. The input should also have their Services
and Secrets, and the ConfigMap of ingress-nginx. Each Ingress gets a verdict:

  ready     no feature is lost
  partial   a feature is dropped
  blocked   its access control or routing cannot be reproduced

The exit code is 1 if anything is blocked. Without --old and --new, the command needs no network.
With them, it sends GET requests for each path and its neighbors to both addresses. It then also
exits with 1 if the status, the Location header or the certificate differs, or if the content
seems to come from another backend.`,
		Example: `  envoy-control-plane ingress check -f deploy/examples/ingress
  envoy-control-plane ingress check -f deploy/examples/ingress --strict -o json`,
		RunE: func(cmd *cobra.Command, args []string) error {
			proxies, err := parseProxies(before, after)
			if output != "text" && output != "json" {
				err = errors.New("-o must be text or json")
			}
			if err != nil {
				return config.UsageError{Err: err}
			}
			if err := m.convert(cmd, args); err != nil {
				return err
			}
			if len(m.Reports) == 0 {
				return errors.New("the input has no Ingress of the selected classes")
			}
			m.checkStorage(cmd.Context(), cmd.ErrOrStderr())
			text := cmd.OutOrStdout()
			if output == "json" {
				text, err = cmd.ErrOrStderr(), m.printJSON(text)
			} else {
				m.printText(text)
			}
			return errors.Join(err, m.failure(strict), compare(cmd.Context(), text, proxies, m.Probes))
		},
	}
	m.addFlags(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&strict, "strict", false, "also exit with code 1 if anything is partial")
	flags.StringVarP(&output, "output", "o", "text", "output `FORMAT`: text or json")
	flags.StringVar(&before, "old", "", "`URL` of ingress-nginx, to compare with --new")
	flags.StringVar(&after, "new", "", "`URL` of a proxy that serves the same Ingresses")
	return cmd
}

func convertCommand(m *migration) *cobra.Command {
	var gatewayOnly bool
	var service string
	cmd := &cobra.Command{
		Use:   "convert -f FILE|DIR|-",
		Short: "Print the Gateway API documents that replace Ingresses",
		Long: `Print a Gateway, and the routes and policies that replace Ingresses, as YAML. Services and Secrets are
not printed, but a CA for client certificates is, as a ConfigMap. If anything is blocked, the command
prints no documents, and exits with code 1.

Convert all Ingresses together, also after a change: one Ingress can change how the others on its
host match. Apply the result with --prune, so that no earlier route remains.

The Gateway keeps the restrictions of ingress-nginx's Service, such as an internal load balancer or
source ranges. Some need an EnvoyProxy, which is printed too. If they are in doubt, the command fails.

Fleets can also serve Ingresses directly. They then need only the output of --gateway-only, which has
the settings of ingress-nginx's ConfigMap as annotations.`,
		Example: "  envoy-control-plane ingress convert -f deploy/examples/ingress > converted.yaml",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := m.convert(cmd, args); err != nil {
				return err
			}
			if gatewayOnly {
				m.Reports, m.Documents = nil, []ingress.Document{{Object: m.ServingGateway}}
			} else if len(m.Reports) == 0 {
				return errors.New("the input has no Ingress of the selected classes")
			}
			m.printFindings(cmd.ErrOrStderr(), false)
			if err := m.failure(false); err != nil {
				return err
			}
			if err := m.keepLoadBalancer(service, cmd.ErrOrStderr()); err != nil {
				return err
			}
			if !gatewayOnly {
				say(cmd.ErrOrStderr(), "warning: other implementations of the Gateway API ignore the annotation ecp.internal/settings, "+
					"and may order regular expressions differently, which can bypass access control")
			}
			return m.printDocuments(cmd.OutOrStdout())
		},
	}
	m.addFlags(cmd)
	cmd.Flags().BoolVar(&gatewayOnly, "gateway-only", false, "print only a Gateway that serves the Ingresses directly")
	cmd.Flags().StringVar(&service, "service", "", "`NAMESPACE/NAME` of the Service whose restrictions the Gateway keeps, or none (default: found by its labels)")
	return cmd
}

// failure returns the error for the exit code 1.
func (m *migration) failure(strict bool) error {
	counts, settings := m.countVerdicts(), ingress.Effect(m.Settings.Verdict())
	switch blocked, partial := counts[string(ingress.Blocked)], counts[string(ingress.Partial)]; {
	case m.classError != nil:
		return m.classError
	case blocked > 0 || settings == ingress.Blocked:
		return fmt.Errorf("%s blocked; to drop an annotation or a setting on purpose, list its name in the annotation ecp.internal/ignore", subject(blocked))
	case strict && (partial > 0 || settings == ingress.Partial):
		return fmt.Errorf("%s partial, and --strict treats that as an error", subject(partial))
	}
	return nil
}

func subject(ingresses int) string {
	switch ingresses {
	case 0:
		return "a setting is"
	case 1:
		return "1 Ingress is"
	}
	return fmt.Sprintf("%d Ingresses are", ingresses)
}

func (m *migration) countVerdicts() map[string]int {
	counts := map[string]int{}
	for _, r := range m.Reports {
		counts[r.Findings.Verdict()]++
	}
	return counts
}

// say prints a line without any control characters from the input.
func say(w io.Writer, format string, args ...any) {
	fmt.Fprintln(w, printable.Line(fmt.Sprintf(format, args...)))
}

func (m *migration) printFindings(w io.Writer, withNotes bool) {
	section := func(title string, findings ingress.Findings, object func(ingress.Finding) any) {
		if verdict := findings.Verdict(); withNotes || verdict != ingress.Ready {
			say(w, "%s: %s", title, verdict)
		}
		for _, f := range findings {
			if withNotes || f.Effect != ingress.Note {
				position := "the assumed Gateway"
				if origin, inFile := m.origins[object(f)]; inFile {
					position = manifest.Position(origin.Locate(f.Field))
				}
				say(w, "  %s: %s: %s", f.Effect, position, f.Detail)
			}
		}
	}
	for _, r := range m.Reports {
		section("Ingress "+r.Ingress.Namespace+"/"+r.Ingress.Name, r.Findings, func(ingress.Finding) any { return r.Ingress })
	}
	if len(m.Settings) > 0 {
		section("Settings", m.Settings, func(f ingress.Finding) any {
			if _, hasOwn := m.origins[f]; hasOwn {
				return f
			}
			if strings.HasPrefix(f.Field, "data.") {
				return m.ConfigMap
			}
			return m.Gateway
		})
	}
}

func (m *migration) printText(w io.Writer) {
	m.printFindings(w, true)
	fmt.Fprintln(w, "\nDifferences for all Ingresses:")
	for _, difference := range ingress.Differences() {
		say(w, "  - %s", difference)
	}
	if len(m.ExternalHosts) > 0 {
		fmt.Fprintln(w)
		say(w, "On Kubernetes, add these to the Helm value gatewayController.externalHosts: %s", strings.Join(m.ExternalHosts, ", "))
	}
	if m.usage > 0 {
		fmt.Fprintf(w, "\nThese Ingresses take %.1f%% of a fleet's limit for Envoy's configuration. %s\n", 100*m.usage, capacity)
	}
	counts := m.countVerdicts()
	fmt.Fprintf(w, "\n%d ready, %d partial, %d blocked\n", counts[ingress.Ready], counts[string(ingress.Partial)], counts[string(ingress.Blocked)])
}

func (m *migration) printJSON(w io.Writer) error {
	type report struct {
		Namespace string           `json:"namespace"`
		Name      string           `json:"name"`
		Verdict   string           `json:"verdict"`
		Findings  ingress.Findings `json:"findings"`
	}
	var reports []report
	for _, r := range m.Reports {
		reports = append(reports, report{r.Ingress.Namespace, r.Ingress.Name, r.Findings.Verdict(), append(ingress.Findings{}, r.Findings...)})
	}
	encoder := printable.NewEncoder(w)
	encoder.SetIndent("", "  ")
	return encoder.Encode(map[string]any{"ingresses": reports, "settings": append(ingress.Findings{}, m.Settings...)})
}

func (m *migration) printDocuments(w io.Writer) error {
	for _, d := range m.Documents {
		text, err := printable.YAML(d.Object)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(w, "---\n%s", text); err != nil {
			return err
		}
	}
	return nil
}
