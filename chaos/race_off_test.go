//go:build !race

package chaos

const part, pace = 1, 1
