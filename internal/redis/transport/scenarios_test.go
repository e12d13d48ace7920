package transport

import (
	"cmp"
	"strings"
	"testing"

	"github.com/quorumlock/redlock/internal/test/scenario"
	"github.com/quorumlock/redlock/internal/test/testnode"
)

// TestScenes plays the scenes in testdata, each on an empty server.
func TestScenes(t *testing.T) {
	t.Parallel()
	pool := &serverPool{owner: t}
	scenario.Run(t, "testdata/*.txt", scenario.Options{Parallel: true}, func(t *testing.T, script *scenario.Script) {
		settings := sceneSettings{servers: "both", times: 1}
		script.Settings(t, settings.read)
		play := func(s *subject) { playScene(s, script, settings) }
		if settings.servers != "real" {
			t.Run("simulated", func(t *testing.T) { simulated(t, play, settings.options...) })
		}
		switch {
		case settings.servers == "simulated":
		case settings.reused:
			t.Run("real", func(t *testing.T) { play(pool.process(t)) })
		default:
			options := append(settings.options, testnode.Args(settings.serverArgs...))
			t.Run("real", func(t *testing.T) { play(process(t, options...)) })
		}
	})
}

// sceneSettings are what the "on" line of a scene asks for.
type sceneSettings struct {
	// servers is "simulated", "real" or "both".
	servers string
	// times is how often the lines of the scene are played on one server.
	times   int
	options []testnode.Option
	// reused lets the scene have a real server that other scenes have had before it.
	reused bool
	// serverArgs are the arguments of a real redis-server.
	serverArgs []string
}

func (s *sceneSettings) read(step *scenario.Step) {
	s.servers = step.OneOf("simulated", "real", "both")
	s.times = step.IntOption("times", 1)
	s.reused = step.Flag("reused")
	if step.Flag("proxied") {
		s.options = append(s.options, testnode.Proxied())
	}
	if step.Flag("persistent") {
		s.options = append(s.options, testnode.Persist())
	}
	if strings.HasPrefix(step.Peek(), "--") {
		s.serverArgs = step.Words()
	}
	if s.reused && len(s.options)+len(s.serverArgs) > 0 {
		step.Fatalf("a server that is reused has the default settings")
	}
}

// scenePlayer plays the lines of one scene. It holds each action back until it has seen the next
// line, because an action that is repeated or runs in the background needs its want line beforehand.
type scenePlayer struct {
	// first is the node with which the scene began.
	first *subject
	// serverIsReused forbids the actions whose effects would reach the next scene.
	serverIsReused bool
	// heldAction is the action that has not been played yet, or empty.
	heldAction string
	// lastAction is the action that was played last.
	lastAction string
}

func playScene(s *subject, script *scenario.Script, settings sceneSettings) {
	s.named = map[string]*subject{"": s}
	player := &scenePlayer{first: s, serverIsReused: settings.reused}
	for range settings.times {
		script.Play(s.t, player.handleAction, player.handleWant)
		player.playHeldAction("")
	}
	s.await()
	if player.lastAction != "state" {
		s.named[""].do("state -> up")
	}
}

func (p *scenePlayer) handleAction(step *scenario.Step) {
	p.playHeldAction("")
	p.first.at = step.Position + ": "
	p.heldAction = step.Rest()
	if p.serverIsReused && lastingAction.MatchString(p.heldAction) {
		step.Fatalf(`this action needs a new server: give the scene an "on" line without "reused"`)
	}
}

func (p *scenePlayer) handleWant(step *scenario.Step) {
	if p.heldAction == "" {
		step.Fatalf("a want line must follow an action")
	}
	p.playHeldAction(" -> " + step.Rest())
}

// playHeldAction plays the held action, if any. expectation is empty, or an arrow and what must result.
func (p *scenePlayer) playHeldAction(expectation string) {
	if p.heldAction == "" {
		return
	}
	s := p.first
	p.lastAction = p.heldAction
	p.heldAction = ""
	firstWord, line, _ := strings.Cut(p.lastAction, " ")
	name, isNamed := strings.CutSuffix(firstWord, ":")
	if !isNamed {
		name = ""
		line = p.lastAction
	}
	switch verb, settings, _ := strings.Cut(line+expectation, " "); {
	case verb == "node":
		s.named[name] = cmp.Or(s.named[name], s).another(settings)
	case verb == "server":
		s.named[name] = s.beside(settings)
	case s.named[name] == nil:
		s.t.Fatalf("%sthere is no node %q", s.at, name)
	default:
		s.named[name].do(line + expectation)
	}
}
