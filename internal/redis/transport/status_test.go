package transport

import "testing"

func TestFaultOfOneServerOfAClusterOutlastsTheVoteOfAnother(t *testing.T) {
	t.Parallel()
	for settings, told := range map[string]string{"cluster": "error", "": "error votes"} {
		faked(t, settings, func(f *fake) {
			f.master.answer("acquire", errorReply("READONLY You can't write against a read only replica."), int64(1))
			f.do("2x acquire k $new")
			f.do("told -> " + told)
		})
	}
}
