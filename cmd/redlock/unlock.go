package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
)

type unlockCmd struct {
	Name    string `arg:"" help:"Name of the lock, or of the semaphore."`
	Permits *int   `placeholder:"N" help:"Delete all permits of the semaphore that has so many."`
	Force   bool   `help:"Do not ask."`
	fleetFlags
}

func (c *unlockCmd) run(a app) int {
	if !c.Force && !attended(os.Stdin) {
		return a.refuse(exitUsage, "redlock: unlock asks before it deletes a lock: there is no terminal to ask in, give --force")
	}
	l, err := c.look()
	if err != nil {
		return a.fail(err)
	}
	defer l.Close()
	inspect := inspectCmd{Name: c.Name, Permits: c.Permits, fleetFlags: c.fleetFlags}
	before, lookErr := inspect.see(l)
	if refusal := c.refusal(lookErr); refusal != nil {
		return a.fail(refusal)
	}
	switch why, status := before.spare(); {
	case status != exitOK:
		return a.refuse(status, "redlock: %s %s", c.Name, why)
	case why != "":
		fmt.Fprintf(a.stdout, "%s: %s, there is nothing to delete\n", printable(c.Name), why)
		return exitOK
	case !c.Force && !a.sure(c.Name, before):
		return a.refuse(exitBroken, "redlock: nothing was deleted")
	case c.Permits != nil:
		err = l.Semaphore(c.Name, *c.Permits).ForceUnlock(context.Background())
	default:
		err = l.ForceUnlock(context.Background(), c.Name)
	}
	if err == nil && lookErr != nil { // Nodes that were silent have come back, and may know a longer list.
		err = c.refusal(nil)
	}
	if err != nil {
		return a.fail(err)
	}
	after, _ := inspect.see(l)
	fmt.Fprintf(a.stdout, "%s: %s\n", printable(c.Name), before.forced(after))
	return exitOK
}

// sure asks, and takes nothing but the name for a yes.
func (a app) sure(name string, h holdings) bool {
	h.print(a.page())
	fmt.Fprintf(a.stderr, "\nIf its holder lives, two may hold it until the old one notices. To delete it, type its name: ")
	answer, _ := bufio.NewReader(os.Stdin).ReadString('\n')
	return strings.TrimSpace(answer) == strings.TrimSpace(name)
}

func (s *lockSight) spare() (string, int) {
	if s.Permits > 0 {
		return "is a semaphore, with " + some(s.Permits, "permit") + " held: to delete them all, give --permits N", exitBroken
	}
	return when(s.values+s.silent == 0, "nobody holds it", ""), exitOK
}

func (s *permitsSight) spare() (string, int) {
	idle := s.Known && !slices.ContainsFunc(s.Slots, func(slot slotSight) bool { return slot.Held || slot.MayBe })
	return when(idle, fmt.Sprintf("none of %d permits is held", s.Permits), ""), exitOK
}

const lookAgain = ". Look again with redlock inspect"

func (s *lockSight) forced(h holdings) string {
	after, text := h.(*lockSight), "deleted"
	switch {
	case after.Held && after.state.Value == s.state.Value:
		text = "deleted, but the holder has renewed it: look again with redlock inspect, and repeat"
	case after.Held:
		text = "deleted, and taken by another already"
	case after.silent > 0 && s.values == 0:
		text = "nobody holds it on the nodes that answered, but " + some(after.silent, "node") + " did not" + lookAgain
	case after.silent > 0:
		text = "deleted, but " + some(after.silent, "node") + " did not answer: from there the holder may set it again" + lookAgain
	}
	switch {
	case s.Held && s.Left > 0:
		text += "; its holder, if it lives, may believe in it for another " + remaining(s.Left) + ": until then two may hold it"
	case s.Held:
		text += "; its time had no end, so its holder may believe in it for ever"
	}
	return text
}

func (s *permitsSight) forced(h holdings) string {
	after, text := h.(*permitsSight), some(s.Held, "permit")+" deleted"
	left, renewed := millis(0), 0
	for i, slot := range s.Slots {
		left = max(left, slot.Left)
		if slot.Held && i < len(after.Slots) && after.Slots[i].value == slot.value {
			renewed++
		}
	}
	if renewed > 0 {
		text += fmt.Sprintf(", of which %d came back, renewed: look again with redlock inspect, and repeat", renewed)
	}
	if n := len(after.Errors); n > 0 {
		text += ", but " + some(n, "node") + " did not answer: from there holders may set them again" + lookAgain
	}
	if left > 0 {
		text += fmt.Sprintf("; holders that live may believe in them for another %s: until then there may be more than %d",
			remaining(left), s.Permits)
	}
	return text
}
