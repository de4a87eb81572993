package conf

import (
	"crypto/tls"
	"crypto/x509"
	"net/url"
	"reflect"
	"slices"
)

// Types that need special handling when option values are compared.
var (
	typeTLSConfig = reflect.TypeFor[*tls.Config]()
	typeURL       = reflect.TypeFor[*url.URL]()
	typePos       = reflect.TypeFor[Pos]()
	typeAccount   = reflect.TypeFor[*Account]()
)

// sameValue reports whether a and b, two option values of one type, are equivalent. Positions in the configuration file
// are ignored.
//
// reflect.DeepEqual cannot be used because of TLS. A certificate pool contains functions, which never compare equal,
// and a tls.Config that is in use changes its internal fields, which must not be read without its lock.
func sameValue(a, b reflect.Value) bool {
	switch a.Type() {
	case typePos:
		return true
	case typeTLSConfig:
		return sameTLS(a.Interface().(*tls.Config), b.Interface().(*tls.Config))
	case typeAccount:
		// A reference to an account, such as a user's, is compared by the account's name only.
		return sameAccount(a.Interface().(*Account), b.Interface().(*Account))
	case typeURL:
		return sameURL(a.Interface().(*url.URL), b.Interface().(*url.URL))
	}
	switch a.Kind() {
	case reflect.Pointer:
		if a.IsNil() || b.IsNil() || a.Pointer() == b.Pointer() {
			return a.Pointer() == b.Pointer()
		}
		return sameValue(a.Elem(), b.Elem())
	case reflect.Struct:
		return len(changedFields(a, b)) == 0
	case reflect.Slice:
		return sameList(a, b)
	case reflect.Map:
		return sameMap(a, b)
	case reflect.Func:
		return a.IsNil() == b.IsNil()
	}
	return a.Equal(b)
}

// changedFields returns the names of the fields that differ between a and b, two structs of the same type.
func changedFields(a, b reflect.Value) (names []string) {
	for i := range a.NumField() {
		if !sameValue(a.Field(i), b.Field(i)) {
			names = append(names, a.Type().Field(i).Name)
		}
	}
	return names
}

func sameList(a, b reflect.Value) bool {
	if a.Len() != b.Len() {
		return false
	}
	for i := range a.Len() {
		if !sameValue(a.Index(i), b.Index(i)) {
			return false
		}
	}
	return true
}

func sameMap(a, b reflect.Value) bool {
	if a.Len() != b.Len() {
		return false
	}
	for _, key := range a.MapKeys() {
		if v := b.MapIndex(key); !v.IsValid() || !sameValue(a.MapIndex(key), v) {
			return false
		}
	}
	return true
}

func sameAccount(a, b *Account) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Name == b.Name
}

func sameURL(a, b *url.URL) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.String() == b.String()
}

// sameTLS reports whether a and b agree in the settings that a tls block can configure. It also compares the contents
// of the certificates, because a certificate file may have been replaced under the same name.
func sameTLS(a, b *tls.Config) bool {
	if a == nil || b == nil || a == b {
		return a == b
	}
	sameHandshake := a.MinVersion == b.MinVersion &&
		slices.Equal(a.CipherSuites, b.CipherSuites) && slices.Equal(a.CurvePreferences, b.CurvePreferences)
	sameVerification := a.ClientAuth == b.ClientAuth && a.InsecureSkipVerify == b.InsecureSkipVerify &&
		sameCertPool(a.RootCAs, b.RootCAs) && sameCertPool(a.ClientCAs, b.ClientCAs)
	return sameHandshake && sameVerification &&
		slices.EqualFunc(a.Certificates, b.Certificates, func(a, b tls.Certificate) bool {
			return slices.EqualFunc(a.Certificate, b.Certificate, slices.Equal[[]byte])
		})
}

func sameCertPool(a, b *x509.CertPool) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Equal(b)
}
