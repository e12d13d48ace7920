package protocol

import (
	"fmt"
	"reflect"
	"testing"
	"time"
)

// filled returns a struct in which every field has a value of its own, and none is zero.
func filled[T any]() T {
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

func checkRequest[T interface{ Request() Request }](t *testing.T, op Op, read func(*Request) T) {
	t.Helper()
	var zero T
	for _, typed := range []T{zero, filled[T]()} {
		req := typed.Request()
		if got := read(&req); req.Op != op || !reflect.DeepEqual(got, typed) {
			t.Errorf("%#v travels as %v, and arrives as %#v", typed, req.Op, got)
		}
	}
}

func checkReply[T interface{ Reply() Reply }](t *testing.T, read func(*Reply) T) {
	t.Helper()
	var zero T
	for _, typed := range []T{zero, filled[T]()} {
		reply := typed.Reply()
		if got := read(&reply); !reflect.DeepEqual(got, typed) {
			t.Errorf("%#v arrives as %#v", typed, got)
		}
	}
}

func TestTypedFormsSurviveTheirEnvelopes(t *testing.T) {
	t.Parallel()
	checkRequest(t, OpAcquire, AcquireOf)
	checkRequest(t, OpExtend, ExtendOf)
	checkRequest(t, OpRelease, ReleaseOf)
	checkRequest(t, OpResume, ResumeOf)
	checkRequest(t, OpFence, FenceOf)
	checkRequest(t, OpSettle, SettleOf)
	checkRequest(t, OpSurvey, SurveyOf)
	checkRequest(t, OpVouch, VouchOf)
	checkRequest(t, OpEnter, EnterOf)
	checkRequest(t, OpLeave, LeaveOf)
	checkRequest(t, OpPass, PassOf)
	checkRequest(t, OpAcquireAll, AcquireAllOf)
	checkRequest(t, OpSlots, SlotsOf)
	checkRequest(t, OpLeaveSlots, LeaveSlotsOf)
	checkRequest(t, OpEcho, EchoOf)
	checkRequest(t, OpRelay, RelayOf)
	checkRequest(t, OpSetMaxTTL, SetMaxTTLOf)
	checkRequest(t, OpExpire, ExpireOf)
	checkRequest(t, OpScan, ScanOf)
	checkRequest(t, OpPoll, PollOf)
	checkRequest(t, OpWatch, WatchOf)
	checkRequest(t, OpAdmit, AdmitOf)
	checkReply(t, MarkReplyOf)
	checkReply(t, EpochStatusOf)
	checkReply(t, SurveyReplyOf)
	checkReply(t, ScanReplyOf)
	checkReply(t, PollReplyOf)
}
