package system_test

import (
	"strings"
	"testing"
)

func TestPanicFailsOneRequest(t *testing.T) {
	b := newBench(t, true)
	b.reloadPanics.Store(true)
	if got := string(b.request("$SYS.REQ.SERVER.NID.RELOAD", "", "").payload); !strings.Contains(got, `"error":{"code":500,"description":"internal error`) {
		t.Errorf("the response is %s", got)
	}
	b.reloadPanics.Store(false)
	if got := b.request("$SYS.REQ.SERVER.NID.RELOAD", "", "").decodeJSON(t); got["error"] != nil {
		t.Errorf("the next response is %v", got)
	}
}
