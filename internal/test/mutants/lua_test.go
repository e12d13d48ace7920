package main

import (
	"os"
	"slices"
	"testing"
)

// Each expected entry has the position, the kind of mutation and the original line, separated by tabs.
func TestLuaMutationsKeepTheSyntaxAndSpareComments(t *testing.T) {
	// The first line cannot be dropped, because its statement continues on the next line.
	const source = "f(${limit}, -- this and that\n  a + 0)\nif a < b then\n  g()\nend\n"
	var got []string
	for _, m := range luaMutations("x.lua", source) {
		got = append(got, m.String())
	}
	want := []string{
		"x.lua:3:1\tnever\tif a < b then",
		"x.lua:3:5\t\"<=\" for \"<\"\tif a < b then",
		"x.lua:4:1\tdropped\tg()",
	}
	if !slices.Equal(got, want) {
		t.Errorf("mutations %q, want %q", got, want)
	}
}

// The next two tests are inputs for TestOnlyATestOfBehaviourCatchesALuaMutation. The first fails on any change to a
// script, and the second only if the call of g is dropped.

// This test is input for TestOnlyATestOfBehaviourCatchesALuaMutation. It fails on any change to a script.
func TestSampleThatComparesText(t *testing.T) {
	if os.Getenv("REDLOCK_MUTANT_LUA") != "" {
		t.Fail()
	}
}

// This test is input for TestOnlyATestOfBehaviourCatchesALuaMutation. It fails only if the call to g is dropped.
func TestSampleThatNeedsTheCall(t *testing.T) {
	if os.Getenv("REDLOCK_MUTANT_LUA") == "x.lua:if false then g() end" {
		t.Fail()
	}
}

// A test that also fails on a harmless change merely compares the script's text, so it does not count as catching a
// mutation.
func TestOnlyATestOfBehaviourCatchesALuaMutation(t *testing.T) {
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dropped := luaMutations("x.lua", "g()")[0]
	for name, want := range map[string]bool{"TestSampleThatComparesText": false, "TestSampleThatNeedsTheCall": true} {
		sample := &test{binary: binary, name: name}
		if got := sample.catches(dropped); got != want {
			t.Errorf("%s catches the mutation: %t, want %t", name, got, want)
		}
	}
}
