package gateway

import (
	"slices"

	"google.golang.org/protobuf/proto"
)

// question asks an environment again, and reports whether the answer is the same.
type question func(Environment) bool

func hasSameAnswers(questions []question, env Environment) bool {
	return !slices.ContainsFunc(questions, func(hasSameAnswer question) bool { return !hasSameAnswer(env) })
}

// watchedEnvironment is an Environment that remembers its questions.
type watchedEnvironment struct {
	env       Environment
	questions []question
}

func ask[T any](w *watchedEnvironment, method func(Environment, string) T, name string, equal func(x, y T) bool) T {
	answer := method(w.env, name)
	w.questions = append(w.questions, func(env Environment) bool { return equal(method(env, name), answer) })
	return answer
}

func identical[T comparable](x, y T) bool { return x == y }

func (w *watchedEnvironment) HasSecret(name string) bool {
	return ask(w, Environment.HasSecret, name, identical)
}

func (w *watchedEnvironment) KeyedSecret(name string) *KeyedSecret {
	return ask(w, Environment.KeyedSecret, name, func(x, y *KeyedSecret) bool { return proto.Equal(x, y) })
}

func (w *watchedEnvironment) ChallengeNames(secret string) []string {
	return ask(w, Environment.ChallengeNames, secret, slices.Equal)
}

func (w *watchedEnvironment) CertificateNames(secret string) []string {
	return ask(w, Environment.CertificateNames, secret, slices.Equal)
}

func (w *watchedEnvironment) Thumbprint() string {
	return ask(w, func(env Environment, _ string) string { return env.Thumbprint() }, "", identical)
}

func (w *watchedEnvironment) HasCluster(name string) bool {
	return ask(w, Environment.HasCluster, name, identical)
}

func (w *watchedEnvironment) FilterType(name string) string {
	return ask(w, Environment.FilterType, name, identical)
}
