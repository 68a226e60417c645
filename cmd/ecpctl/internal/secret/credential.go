package secret

import (
	"cmp"
	"context"
	"encoding/pem"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
)

// credentialFlags describe a secret for a server that the control plane queries.
type credentialFlags struct {
	file, cert, key, scheme string
	address, ca, serverName string
	kubeconfig, context     string
}

func (f credentialFlags) given() bool { return f != credentialFlags{} }

func putCredential(ctx context.Context, env *cli.Env, c *client.Client, args []string, f credentialFlags) error {
	if len(args) != 1 {
		return cli.Misuse("a secret name is required")
	}
	in, ignored, err := f.read()
	if err != nil {
		return err
	}
	w, err := c.PutCredential(ctx, args[0], in)
	if err != nil {
		return err
	}
	env.Say("%s, for %s", cli.Clean(cli.PutLine("secret", w.Name, w.Unchanged)), cli.Clean(in.For))
	for _, text := range ignored {
		env.Note("warning: %s", cli.Clean(text))
	}
	env.Advise(w.Notices)
	return cli.ShowWritten(env, []wire.SecretWritten{*w}, nil)
}

// read builds a credential from the files. ignored describes kubeconfig settings that have no effect.
func (f credentialFlags) read() (out wire.Credential, ignored []string, err error) {
	switch {
	case f.kubeconfig != "" && f.file+f.ca+f.address+f.scheme == "":
		raw, err := inputfile.ReadDocuments(f.kubeconfig)
		if err != nil {
			return out, nil, cli.Misuse("--kubeconfig: %w", err)
		}
		out, ignored, err = readKubeconfig(raw, filepath.Dir(f.kubeconfig), f.context)
		out.TLSServerName = cmp.Or(f.serverName, out.TLSServerName)
		return out, ignored, err
	case f.file+f.cert == "" || f.address == "":
		return out, nil, cli.Misuse("specify --for and a credential (--credential-file, or --cert and --key), " +
			"or specify only --kubeconfig")
	}
	out = wire.Credential{For: f.address, Scheme: f.scheme, TLSServerName: f.serverName}
	read := func(flag, file string) string {
		if file == "" || err != nil {
			return ""
		}
		text, failure := inputfile.Read(file)
		if failure != nil {
			err = cli.Misuse("%s: %w", flag, failure)
		}
		return string(text)
	}
	out.CA, out.Cert, out.Key = read("--credential-ca", f.ca), read("--cert", f.cert), read("--key", f.key)
	text := read("--credential-file", f.file)
	switch {
	case err != nil || f.file == "":
	case strings.Contains(text, "-----BEGIN "):
		out.Cert, out.Key = splitPEM(text)
	case strings.TrimSpace(text) == "":
		err = fmt.Errorf("--credential-file: %s is empty", f.file)
	default:
		out.Token = strings.TrimSpace(text)
	}
	if err == nil && f.cert != "" {
		err = cli.CheckKeyPair(f.cert, []byte(out.Cert), f.key, []byte(out.Key))
	}
	return out, nil, err
}

// splitPEM separates the certificates in a text from the key.
func splitPEM(text string) (cert, key string) {
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		if one := string(pem.EncodeToMemory(block)); block.Type == "CERTIFICATE" {
			cert += one
		} else {
			key += one
		}
	}
	return cert, key
}
