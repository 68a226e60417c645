package cli

import (
	"bytes"
	"fmt"
	"os"

	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
)

// CheckKeyPair returns an error if the files of --cert and --key hold each other's content. Everything
// else is left to the code that uses them.
func CheckKeyPair(certFile string, cert []byte, keyFile string, key []byte) error {
	hasOnly := func(text []byte, block, other string) bool {
		return bytes.Contains(text, []byte(block+"-----")) && !bytes.Contains(text, []byte(other+"-----"))
	}
	certIsKey := hasOnly(cert, "PRIVATE KEY", "CERTIFICATE")
	keyIsCert := hasOnly(key, "CERTIFICATE", "PRIVATE KEY")
	switch {
	case certIsKey && keyIsCert:
		return fmt.Errorf("--cert and --key are swapped: %s has the private key, and %s the certificate", certFile, keyFile)
	case certIsKey:
		return fmt.Errorf("--cert needs a certificate, but %s has only a private key", certFile)
	case keyIsCert:
		return fmt.Errorf("--key needs a private key, but %s has only a certificate", keyFile)
	}
	return nil
}

// WarnAboutKeyPair is like [CheckKeyPair], for files that may exist only on another machine.
func (env *Env) WarnAboutKeyPair(certFile, keyFile string) {
	read := func(name string) []byte {
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
			return nil
		}
		text, _ := inputfile.Read(name)
		return text
	}
	if err := CheckKeyPair(certFile, read(certFile), keyFile, read(keyFile)); err != nil {
		env.Note("warning: %s", Clean(err.Error()))
	}
}
