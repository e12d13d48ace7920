package protocol

import (
	"fmt"
	"reflect"
	"testing"
	"time"
)

// withAllFieldsSet returns a struct whose fields are all non-zero and, except for booleans, distinct.
func withAllFieldsSet[T any]() T {
	var typed T
	number := int64(1)
	for _, field := range reflect.ValueOf(&typed).Elem().Fields() {
		number++
		switch field.Kind() {
		case reflect.Bool:
			field.SetBool(true)
		case reflect.String:
			field.SetString(fmt.Sprint("text", number))
		case reflect.Uint64:
			field.SetUint(uint64(number))
		case reflect.Slice:
			field.Set(reflect.MakeSlice(field.Type(), int(number), int(number)))
		default:
			field.SetInt(number * int64(time.Millisecond))
		}
	}
	return typed
}

func assertRequestRoundTrip[T interface{ Request() Request }](t *testing.T, op Op, read func(*Request) T) {
	t.Helper()
	var zero T
	for _, typed := range []T{zero, withAllFieldsSet[T]()} {
		req := typed.Request()
		if got := read(&req); req.Op != op || !reflect.DeepEqual(got, typed) {
			t.Errorf("%#v is encoded as %v and decoded as %#v", typed, req.Op, got)
		}
	}
}

func assertReplyRoundTrip[T interface{ Reply() Reply }](t *testing.T, read func(*Reply) T) {
	t.Helper()
	var zero T
	for _, typed := range []T{zero, withAllFieldsSet[T]()} {
		reply := typed.Reply()
		if got := read(&reply); !reflect.DeepEqual(got, typed) {
			t.Errorf("%#v is decoded as %#v", typed, got)
		}
	}
}

// Converting a typed request or reply to the generic Request or Reply and back must preserve every field.
func TestTypedRequestsAndRepliesRoundTrip(t *testing.T) {
	t.Parallel()
	assertRequestRoundTrip(t, OpAcquire, AcquireOf)
	assertRequestRoundTrip(t, OpExtend, ExtendOf)
	assertRequestRoundTrip(t, OpRelease, ReleaseOf)
	assertRequestRoundTrip(t, OpResume, ResumeOf)
	assertRequestRoundTrip(t, OpFence, FenceOf)
	assertRequestRoundTrip(t, OpCatchUp, CatchUpOf)
	assertRequestRoundTrip(t, OpSurvey, SurveyOf)
	assertRequestRoundTrip(t, OpVouch, VouchOf)
	assertRequestRoundTrip(t, OpCheckHolder, CheckHolderOf)
	assertRequestRoundTrip(t, OpHandoff, HandoffOf)
	assertRequestRoundTrip(t, OpAcquireAll, AcquireAllOf)
	assertRequestRoundTrip(t, OpSlots, SlotsOf)
	assertRequestRoundTrip(t, OpEcho, EchoOf)
	assertRequestRoundTrip(t, OpRelay, RelayOf)
	assertRequestRoundTrip(t, OpSetMaxTTL, SetMaxTTLOf)
	assertRequestRoundTrip(t, OpExpire, ExpireOf)
	assertRequestRoundTrip(t, OpCopyPlaceholders, CopyPlaceholdersOf)
	assertRequestRoundTrip(t, OpScan, ScanOf)
	assertRequestRoundTrip(t, OpPoll, PollOf)
	assertRequestRoundTrip(t, OpWatch, WatchOf)
	assertRequestRoundTrip(t, OpAdmit, AdmitOf)
	assertReplyRoundTrip(t, MarkReplyOf)
	assertReplyRoundTrip(t, EpochStatusOf)
	assertReplyRoundTrip(t, SurveyReplyOf)
}
