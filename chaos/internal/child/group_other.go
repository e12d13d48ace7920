//go:build !unix

package child

import "os/exec"

// SetProcessGroup does nothing on systems without process groups.
func SetProcessGroup(*exec.Cmd) {}
