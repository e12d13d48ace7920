//go:build !unix

package job

// inTerminalForeground returns true, because outside Unix a job always shares redlock's console.
func inTerminalForeground() bool { return true }
