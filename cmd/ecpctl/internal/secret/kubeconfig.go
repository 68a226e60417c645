package secret

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
)

// kubeconfig is what matters of such a file.
type kubeconfig struct {
	Current                   string `json:"current-context"`
	Contexts, Clusters, Users []kubeconfigEntry
}

type kubeconfigEntry struct {
	Name    string
	Context struct{ Cluster, User string }
	Cluster struct {
		Server   string
		CA       string `json:"certificate-authority"`
		CAData   []byte `json:"certificate-authority-data"`
		Insecure bool   `json:"insecure-skip-tls-verify"`

		ServerName string `json:"tls-server-name"`
		ProxyURL   string `json:"proxy-url"`
	}
	User struct {
		Token, TokenFile, As string

		Cert     string `json:"client-certificate"`
		CertData []byte `json:"client-certificate-data"`
		Key      string `json:"client-key"`
		KeyData  []byte `json:"client-key-data"`
		Exec     any
		Provider any `json:"auth-provider"`
	}
}

// readKubeconfig returns the credential of a context, or of the current one, and describes the
// settings that it ignores. dir is the kubeconfig's directory, for relative file names.
func readKubeconfig(raw []byte, dir, context string) (out wire.Credential, ignored []string, err error) {
	cluster, user, err := pickContext(raw, context)
	if err != nil {
		return out, nil, fmt.Errorf("the kubeconfig %w", err)
	}
	read := func(data []byte, file string) string {
		if len(data) > 0 || file == "" {
			return string(data)
		}
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		text, wrong := inputfile.Read(file)
		err = errors.Join(err, wrong)
		return string(text)
	}
	c, u := cluster.Cluster, user.User
	out = wire.Credential{For: c.Server, CA: read(c.CAData, c.CA), TLSServerName: c.ServerName}
	if out.Token = strings.TrimSpace(cmp.Or(read(nil, u.TokenFile), u.Token)); out.Token == "" {
		out.Cert, out.Key = read(u.CertData, u.Cert), read(u.KeyData, u.Key)
	}
	if err == nil && out.Token == "" && (out.Cert == "" || out.Key == "") {
		err = fmt.Errorf("the kubeconfig has neither a token nor a certificate and key for user %q", user.Name)
	}
	if c.ProxyURL != "" {
		ignored = append(ignored, "the kubeconfig's proxy-url is not used, because a proxy would bypass --source-networks; "+
			"the control plane must be able to reach "+c.Server+" directly")
	}
	if u.As != "" {
		ignored = append(ignored, "the kubeconfig's impersonation setting (as) is ignored; service discovery uses the credential's own permissions")
	}
	return out, ignored, err
}

// pickContext returns the cluster and the user of a context.
func pickContext(raw []byte, name string) (cluster, user kubeconfigEntry, err error) {
	var all kubeconfig
	if err := yaml.Unmarshal(bytes.TrimPrefix(raw, []byte("\ufeff")), &all); err != nil {
		return cluster, user, fmt.Errorf("cannot be parsed: %w", err)
	}
	context, err := pickEntry("context", all.Contexts, cmp.Or(name, all.Current))
	if err == nil {
		cluster, err = pickEntry("cluster", all.Clusters, context.Context.Cluster)
	}
	if err == nil {
		user, err = pickEntry("user", all.Users, context.Context.User)
	}
	switch {
	case err != nil:
	case cluster.Cluster.Server == "":
		err = fmt.Errorf("has no server for cluster %q", cluster.Name)
	case cluster.Cluster.Insecure:
		err = fmt.Errorf("sets insecure-skip-tls-verify for cluster %q, but the control plane always verifies the server certificate; set certificate-authority instead", cluster.Name)
	case user.User.Exec != nil || user.User.Provider != nil:
		err = fmt.Errorf("uses a credential plugin for user %q, which the control plane cannot run; create a service account with a long-lived token (a Secret of type kubernetes.io/service-account-token) and pass the token with --credential-file", user.Name)
	}
	return cluster, user, err
}

func pickEntry(kind string, all []kubeconfigEntry, name string) (kubeconfigEntry, error) {
	var names []string
	for _, e := range all {
		if e.Name == name {
			return e, nil
		}
		names = append(names, strconv.Quote(e.Name))
	}
	return kubeconfigEntry{}, fmt.Errorf("has no %s %q; available: %s", kind, name, cmp.Or(strings.Join(names, ", "), "none"))
}
