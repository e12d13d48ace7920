//go:build !unix

package child

import "os/exec"

// OwnGroup does nothing on systems without process groups.
func OwnGroup(*exec.Cmd) {}
