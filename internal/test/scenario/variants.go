package scenario

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// rowSeparator separates the variants of an "each" line, and valueSeparator the values within one variant.
const (
	rowSeparator   = " | "
	valueSeparator = ", "
)

// placeholderName matches the names that an "each" line may declare.
var placeholderName = regexp.MustCompile(`^[A-Za-z][A-Za-z0-9]*$`)

// axis is one "each" line: names, and a row of values for each variant.
type axis struct {
	position string
	names    []string
	rows     [][]string
}

// parseAxis parses the text after "each".
func parseAxis(position, text string) (*axis, error) {
	names, rows, ok := strings.Cut(text, " = ")
	if !ok {
		return nil, errors.New(`variants are declared as "each name = value | value"`)
	}
	a := &axis{position: position, names: strings.Split(names, valueSeparator)}
	for _, name := range a.names {
		if !placeholderName.MatchString(name) {
			return nil, fmt.Errorf("the name %q must consist of letters and digits", name)
		}
	}
	return a, a.addRows(rows)
}

// addRows adds the variants that the text lists.
func (a *axis) addRows(text string) error {
	for row := range strings.SplitSeq(text, rowSeparator) {
		values := strings.SplitN(row, valueSeparator, len(a.names))
		for i := range values {
			values[i] = strings.TrimSpace(values[i])
		}
		if len(values) != len(a.names) || slices.Contains(values, "") {
			return fmt.Errorf("the variant %q needs a value for each of %q", row, a.names)
		}
		if slices.ContainsFunc(a.rows, func(other []string) bool { return slices.Equal(other, values) }) {
			return fmt.Errorf("the variant %q is listed twice", row)
		}
		a.rows = append(a.rows, values)
	}
	return nil
}

// variant is one choice of values for all names that a scenario declares.
type variant struct {
	// label lists the values. The label is empty in a scenario without variants.
	label string
	// replacements has each placeholder followed by its value, as strings.NewReplacer takes them.
	replacements []string
}

// variants returns all combinations of the scenario's "each" lines. A scenario without such a line has one variant.
func (s *scenario) variants() []variant {
	variants := []variant{{}}
	for _, a := range s.axes {
		var combined []variant
		for _, v := range variants {
			for _, row := range a.rows {
				combined = append(combined, v.with(a.names, row))
			}
		}
		variants = combined
	}
	return variants
}

// with returns a copy of the variant in which the names have the given values too.
func (v variant) with(names, values []string) variant {
	v.replacements = slices.Clone(v.replacements)
	for i, value := range values {
		if v.label != "" {
			v.label += valueSeparator
		}
		v.label += value
		if value == "-" {
			value = ""
		}
		v.replacements = append(v.replacements, "<"+names[i]+">", value)
	}
	return v
}

// fill replaces the placeholders in a text by the values of the variant.
func (v variant) fill(text string) string {
	return strings.TrimSpace(strings.NewReplacer(v.replacements...).Replace(text))
}
