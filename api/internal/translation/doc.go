// Package translation connects the Gateway API translator to the replicated state. It turns a change
// to a fleet's documents into the resources to store and delete, and it repeats the translation of
// a stored revision to get the status of its documents.
//
// A revision records all inputs of its translation, so repeating it gives a different output only if
// the translator has changed. That is how an upgrade is detected without keeping old translators.
//
// Results are cached per fleet, but nothing depends on the cache for correctness: a cached result
// is used only if the hashes of its documents and inputs match the revision's. A [Cache] is safe for
// concurrent use, and the values that it returns are immutable.
package translation
