package main

import (
	"os"
	"slices"
	"testing"
)

func TestLuaFaultsKeepTheSyntaxAndSpareComments(t *testing.T) {
	// The first line cannot be dropped, because its statement goes on.
	const source = "f(${limit}, -- this and that\n  a + 0)\nif a < b then\n  g()\nend\n"
	var got []string
	for _, f := range luaFaults("x.lua", source) {
		got = append(got, f.String())
	}
	want := []string{
		"x.lua:3:1\tnever\tif a < b then",
		"x.lua:3:5\t\"<=\" for \"<\"\tif a < b then",
		"x.lua:4:1\tdropped\tg()",
	}
	if !slices.Equal(got, want) {
		t.Errorf("faults %q, want %q", got, want)
	}
}

// The next two tests stand for those of the library. They fail only when they are run with a changed script.

func TestSampleThatComparesText(t *testing.T) {
	if os.Getenv("REDLOCK_MUTANT_LUA") != "" {
		t.Fail()
	}
}

func TestSampleThatNeedsTheCall(t *testing.T) {
	if os.Getenv("REDLOCK_MUTANT_LUA") == "x.lua:if false then g() end" {
		t.Fail()
	}
}

func TestOnlyATestOfBehaviourCatchesALuaFault(t *testing.T) {
	binary, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	names, err := listTests(binary, ".")
	if err != nil {
		t.Fatal(err)
	}
	dropped := luaFaults("x.lua", "g()")[0]
	for name, want := range map[string]bool{"TestSampleThatComparesText": false, "TestSampleThatNeedsTheCall": true} {
		sample := &test{binary: binary, name: name, namesInBinary: names}
		if got := sample.catches(dropped); got != want {
			t.Errorf("%s catches the fault: %t, want %t", name, got, want)
		}
	}
}
