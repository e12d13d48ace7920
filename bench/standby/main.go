// Command standby has ten Lockers ask for the same names. One holds each name and nine wait, until the program's
// input ends. It prints a line when every name is held.
//
// The suite turns builds this file against an earlier commit too, so it may use only the API of that commit.
//
//	standby NAMES URL...
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"

	"github.com/quorumlock/redlock/redlock"
)

const lockers = 10

func main() {
	if len(os.Args) < 3 {
		log.Fatal("usage: standby NAMES URL...")
	}
	names, err := strconv.Atoi(os.Args[1])
	exitOnError(err)
	go exitWhenInputEnds()

	ctx := context.Background()
	held := make(chan *redlock.Lock, lockers*names)
	for i := range lockers {
		locker, err := redlock.Open(os.Args[2:])
		exitOnError(err)
		if i == 0 {
			exitOnError(locker.Bootstrap(ctx))
		}
		for name := range names {
			go func() {
				lock, err := locker.Lock(ctx, fmt.Sprint("shard:", name))
				exitOnError(err)
				held <- lock
			}()
		}
	}
	for range names {
		<-held
	}
	fmt.Println("held")
	select {}
}

func exitWhenInputEnds() {
	_, _ = io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}

func exitOnError(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
