//go:build !unix

package process

import "os"

// Supported is true on the operating systems that have the signals that a Server needs.
const Supported = false

func stopProcess(*os.Process) error     { return ErrUnsupported }
func continueProcess(*os.Process) error { return ErrUnsupported }
