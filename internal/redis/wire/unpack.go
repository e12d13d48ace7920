package wire

// This file reads the lists that scripts return.

import (
	"strconv"
	"time"
)

// unpackList stores the elements of a list in the targets, in order. It reports whether the result
// is a list with exactly one element of the right type for each target.
func unpackList(result any, targets ...any) bool {
	list, _ := result.([]any)
	if len(list) != len(targets) {
		return false
	}
	for i, element := range list {
		if !unpackElement(element, targets[i]) {
			return false
		}
	}
	return true
}

// unpackAtLeast is like unpackList, but accepts a list that ends after the required number of elements or later. An
// application may implement node.Client by itself, and then gives the shorter results of the release that it was
// written for.
func unpackAtLeast(required int, result any, targets ...any) bool {
	list, _ := result.([]any)
	return len(list) >= required && unpackList(result, targets[:min(len(list), len(targets))]...)
}

// unpackElement stores one element of a list in target, and reports whether it has the right type.
func unpackElement(element, target any) bool {
	number, ok := element.(int64)
	switch target := target.(type) {
	case *bool:
		*target = number == resultYes
		ok = ok && (number == resultNo || number == resultYes)
	case *int64:
		*target = number
	case *time.Duration:
		if number == pttlNoKey {
			number = 0
		}
		*target = time.Duration(number) * time.Millisecond
	case *[]any:
		*target, ok = element.([]any)
	case *[]int:
		*target, ok = parseIntegers(element)
	case *string:
		*target, ok = element.(string)
	case *uint64: // Scripts return tokens and times as text, since they may exceed Lua's precision.
		digits, _ := element.(string)
		var err error
		*target, err = strconv.ParseUint(digits, 10, 64)
		ok = err == nil
	}
	return ok
}

func parseIntegers(result any) (integers []int, ok bool) {
	list, ok := result.([]any)
	for _, element := range list {
		number, isNumber := element.(int64)
		ok = ok && isNumber
		integers = append(integers, int(number))
	}
	return integers, ok
}

// parseStrings reads a list of strings. It returns nil for an empty list.
func parseStrings(list []any) (texts []string, ok bool) {
	for _, element := range list {
		text, isText := element.(string)
		if !isText {
			return nil, false
		}
		texts = append(texts, text)
	}
	return texts, true
}
