// Package fleetmodel has an exhaustive [Search] for models of small fleets. Its own tests visit every
// state of a fleet whose MaxTTL or nodes change, and look for two holders of one lock (R9, R12).
//
// Time passes in units, and no state has an absolute time. So the states are finite, though
// time, locks, restarts and runs of the operator's command have no end.
//
// Left out are tokens, readers, queues, Sentinel, wrong clocks, and requests that arrive
// after their lock has ended.
package fleetmodel
