package conf

import (
	"crypto/tls"
	"reflect"

	"github.com/midge-nats/midge/conf/internal/conflang"
)

// ProcessConfigFile applies a configuration file on top of o. Each later reload starts from the values that o had
// before this call, and applies the file again. If the file is invalid, o is left unchanged. Warnings are ignored.
func (o *Options) ProcessConfigFile(file string) error {
	next := &Options{ConfigFile: file, base: o.Clone()}
	next, _, err := next.Reread()
	if err != nil {
		return err
	}
	*o = *next
	return nil
}

// Reread reads o.ConfigFile again and returns the resulting options. The file is applied on top of any options that
// an embedding program had set before it called ProcessConfigFile.
func (o *Options) Reread() (*Options, *Report, error) {
	if o.base == nil {
		return Load(o.ConfigFile)
	}
	t, err := conflang.ParseFile(o.ConfigFile)
	if err != nil {
		return nil, nil, err
	}
	next := o.base.Clone()
	next.base = o.base
	return decodeIntoOptions(next, t, o.ConfigFile)
}

// Clone returns a deep copy of o, including its slices, accounts and TLS settings. Functions, the AccountResolver and
// the Network are shared with o.
func (o *Options) Clone() *Options {
	if o == nil {
		return nil
	}
	c := cloner{}
	return c.clone(reflect.ValueOf(o)).Interface().(*Options)
}

// cloner makes deep copies. It copies each pointer's target only once, so two users that share an account still share
// it in the copy.
type cloner map[pointerKey]reflect.Value

// pointerKey identifies a pointer that the cloner has already copied. It includes the type because a struct and its
// first field have the same address.
type pointerKey struct {
	typ  reflect.Type
	addr uintptr
}

func (c cloner) clone(v reflect.Value) reflect.Value {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return v
		}
		if t, ok := v.Interface().(*tls.Config); ok {
			return reflect.ValueOf(t.Clone())
		}
		at := pointerKey{v.Type(), v.Pointer()}
		if _, ok := c[at]; !ok {
			c[at] = reflect.New(v.Type().Elem())
			c[at].Elem().Set(c.clone(v.Elem()))
		}
		return c[at]
	case reflect.Struct:
		copied := reflect.New(v.Type()).Elem()
		copied.Set(v)
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				copied.Field(i).Set(c.clone(v.Field(i)))
			}
		}
		return copied
	case reflect.Slice:
		if v.IsNil() {
			return v
		}
		copied := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		for i := range v.Len() {
			copied.Index(i).Set(c.clone(v.Index(i)))
		}
		return copied
	case reflect.Map:
		if v.IsNil() {
			return v
		}
		copied := reflect.MakeMapWithSize(v.Type(), v.Len())
		for _, key := range v.MapKeys() {
			copied.SetMapIndex(key, c.clone(v.MapIndex(key)))
		}
		return copied
	}
	return v
}
