// Package hooks tests Lockers on go-redis clients with the hooks that applications use for tracing, key prefixes and
// tunnels. It also uses faulty hooks to produce stray replies, which are replies that belong to a different request.
package hooks
