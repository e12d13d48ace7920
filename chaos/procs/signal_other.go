//go:build !unix

package procs

import "os"

var sigStop, sigCont os.Signal // processes cannot be stopped and continued here
