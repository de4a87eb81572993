package textfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
)

// ReadJSON reads a file as Read does, and decodes its first JSON value into v. Errors name the file and the line.
func ReadJSON(name string, limit int64, v any) error {
	text, err := Read(name, limit)
	if err != nil {
		return err
	}
	err = json.NewDecoder(strings.NewReader(text)).Decode(v)
	offset := int64(len(text))
	var syntax *json.SyntaxError
	var mismatch *json.UnmarshalTypeError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%s: the file is empty", name)
	case errors.Is(err, io.ErrUnexpectedEOF):
		err = errors.New("the file is cut off")
	case errors.As(err, &syntax):
		offset, err = min(offset, syntax.Offset), fmt.Errorf("not valid JSON: %w", err)
	case errors.As(err, &mismatch):
		offset, err = min(offset, mismatch.Offset), fmt.Errorf("unexpected %s", mismatch.Value)
		if mismatch.Field != "" {
			err = fmt.Errorf("%w for %q", err, mismatch.Field)
		}
	default:
		return fmt.Errorf("%s: %w", name, err)
	}
	return fmt.Errorf("%s: line %d: %w", name, 1+strings.Count(text[:offset], "\n"), err)
}
