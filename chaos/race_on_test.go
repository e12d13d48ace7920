//go:build race

package chaos

// The race detector makes all ten times slower, so a tenth of the seeds runs, and
// plans in real time take twice as long.
const part, pace = 10, 2
