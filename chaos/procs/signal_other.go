//go:build !unix

package procs

import "os"

// sigStop and sigCont are nil, because this system cannot stop and continue processes.
var sigStop, sigCont os.Signal
