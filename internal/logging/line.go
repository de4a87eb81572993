package logging

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"
)

// level is the severity of a log line, shown as a label such as [INF].
type level uint8

const (
	levelInfo level = iota
	levelDebug
	levelWarn
	levelError
	levelFatal
	levelTrace
)

// labels and colours hold the label and the terminal colour code of each level. They match nats-server's.
var (
	levelLabels  = [...]string{"INF", "DBG", "WRN", "ERR", "FTL", "TRC"}
	levelColours = [...]string{"32", "36", "0;93", "31", "31", "33"}
)

// timeLayout is the layout of the timestamp in text lines. It always has six digits of microseconds. [C-14]
const timeLayout = "2006/01/02 15:04:05.000000"

// maxTextBytes limits the text of a line, which may quote a peer. It leaves space for the stack of a panic.
const maxTextBytes = 8 << 10

// Format configures how log lines are formatted.
type Format struct {
	// PID is the process id to log. It appears as the prefix "[pid] " in text lines, and as a field in JSON lines.
	// Zero omits it.
	PID int
	// NoTime leaves out the time (logtime: false).
	NoTime bool
	// UTC writes times in UTC instead of local time (logtime_utc).
	UTC bool
	// Colour colours the level labels with terminal escape codes. It is ignored for JSON.
	Colour bool
	// JSON writes each line as a JSON object instead of text.
	JSON bool
}

// appendLine formats one log line, including its newline, and appends it to b.
func (f *Format) appendLine(b []byte, now time.Time, lv level, format string, v []any) []byte {
	if f.UTC {
		now = now.UTC()
	}
	if f.JSON {
		return f.appendJSON(b, now, lv, format, v)
	}
	if f.PID != 0 {
		b = append(b, '[')
		b = strconv.AppendInt(b, int64(f.PID), 10)
		b = append(b, "] "...)
	}
	if !f.NoTime {
		b = now.AppendFormat(b, timeLayout)
		b = append(b, ' ')
	}
	b = append(b, '[')
	if f.Colour {
		b = append(b, "\x1b["...)
		b = append(b, levelColours[lv]...)
		b = append(b, 'm')
	}
	b = append(b, levelLabels[lv]...)
	if f.Colour {
		b = append(b, "\x1b[0m"...)
	}
	b = append(b, "] "...)
	b = appendText(b, lv, format, v)
	return append(b, '\n')
}

// appendText appends the formatted message to b. If there are no arguments, format is appended literally, because it
// may be arbitrary text that contains a percent sign.
func appendText(b []byte, lv level, format string, v []any) []byte {
	end := len(b) + maxTextBytes
	if len(v) == 0 {
		b = append(b, format...)
	} else {
		b = fmt.Appendf(b, format, v...)
	}
	if len(b) > end && lv != levelTrace { // max_traced_msg_len applies to the protocol log
		return append(b[:end], "..."...)
	}
	return b
}

// appendJSON appends the line to b as a JSON object with the keys time (RFC 3339), level, pid and msg.
func (f *Format) appendJSON(b []byte, now time.Time, lv level, format string, v []any) []byte {
	b = append(b, '{')
	if !f.NoTime {
		b = append(b, `"time":"`...)
		b = now.AppendFormat(b, "2006-01-02T15:04:05.000000Z07:00")
		b = append(b, `",`...)
	}
	b = append(b, `"level":"`...)
	b = append(b, levelLabels[lv]...)
	b = append(b, '"')
	if f.PID != 0 {
		b = append(b, `,"pid":`...)
		b = strconv.AppendInt(b, int64(f.PID), 10)
	}
	b = append(b, `,"msg":`...)
	// A string always encodes; invalid UTF-8 becomes the replacement character.
	msg, err := json.Marshal(string(appendText(nil, lv, format, v)))
	if err != nil {
		msg = []byte(`""`)
	}
	b = append(b, msg...)
	return append(b, "}\n"...)
}
