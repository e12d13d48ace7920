//go:build race

package chaos

// The race detector makes the code ten times slower. So the number of seeds is divided by part, and the times of plans
// in real time are multiplied by pace.
const part, pace = 10, 2
