// Package pending limits the number of connections whose peer has not authenticated yet.
//
// Below the limit it closes nothing. Above the limit it closes the oldest connection of the address
// that has the most, so an attacker who opens many connections evicts only their own. It does no
// I/O other than Close and starts no goroutines.
package pending
