// Package hooks tests Lockers on clients that have the hooks of real programs: for tracing, for a key prefix, and for a
// tunnel. It also has faulty ones, which mix up replies.
package hooks
