package conf

// This file keeps secrets out of what package fmt prints for options. Each type that holds one has a Format method.
// [E-10]

import (
	"fmt"
	"net/url"
	"reflect"
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
)

// Format implements fmt.Formatter. Every verb prints the fields that are set, with passwords, tokens and keys redacted.
func (o Options) Format(f fmt.State, _ rune) { printRedacted(f, o) }

// Format is like [Options.Format].
func (c ClusterOpts) Format(f fmt.State, _ rune) { printRedacted(f, c) }

// Format is like [Options.Format].
func (g GatewayOpts) Format(f fmt.State, _ rune) { printRedacted(f, g) }

// Format is like [Options.Format].
func (o RemoteGatewayOpts) Format(f fmt.State, _ rune) { printRedacted(f, o) }

// Format is like [Options.Format].
func (o LeafNodeOpts) Format(f fmt.State, _ rune) { printRedacted(f, o) }

// Format is like [Options.Format].
func (r RemoteLeafOpts) Format(f fmt.State, _ rune) { printRedacted(f, r) }

// Format is like [Options.Format].
func (o ProxyOpts) Format(f fmt.State, _ rune) { printRedacted(f, o) }

// Format is like [Options.Format].
func (o WebsocketOpts) Format(f fmt.State, _ rune) { printRedacted(f, o) }

// Format is like [Options.Format].
func (o MQTTOpts) Format(f fmt.State, _ rune) { printRedacted(f, o) }

// Format is like [Options.Format].
func (o OTLP) Format(f fmt.State, _ rune) { printRedacted(f, o) }

// Format is like [Options.Format].
func (r Resolver) Format(f fmt.State, _ rune) { printRedacted(f, r) }

// Format is like [Options.Format].
func (u User) Format(f fmt.State, _ rune) { printRedacted(f, u) }

// Format is like [Options.Format].
func (u LinkUser) Format(f fmt.State, _ rune) { printRedacted(f, u) }

func printRedacted(f fmt.State, options any) {
	fmt.Fprint(f, formatRedacted(reflect.ValueOf(options)))
}

// formatRedacted formats an option's value. Of a type from another package, such as tls.Config, it shows only the name.
func formatRedacted(v reflect.Value) string {
	if v.Kind() == reflect.Pointer && v.IsNil() {
		return "<nil>"
	}
	switch x := v.Interface().(type) {
	case *url.URL:
		return redact.URL(x.String())
	case *Account: // each of its users would repeat it
		return x.Name
	case string:
		return redact.Text(x)
	}
	switch v.Kind() {
	case reflect.Pointer:
		return "&" + formatRedacted(v.Elem())
	case reflect.Slice:
		elements := make([]string, v.Len())
		for i := range elements {
			elements[i] = formatRedacted(v.Index(i))
		}
		return "[" + strings.Join(elements, " ") + "]"
	case reflect.Struct:
		if v.Type().PkgPath() == reflect.TypeFor[Options]().PkgPath() {
			return formatRedactedFields(v)
		}
		return v.Type().String()
	case reflect.Interface, reflect.Func:
		return v.Type().String()
	}
	return fmt.Sprint(v)
}

func formatRedactedFields(v reflect.Value) string {
	var fields []string
	for field, value := range v.Fields() {
		switch name := field.Name; {
		case !field.IsExported() || value.IsZero():
			continue
		case redact.IsSecretName(name), name == "Authorization", name == "RoutesStr":
			fields = append(fields, name+":"+redact.Placeholder)
		case name == "URL" && value.Kind() == reflect.String:
			fields = append(fields, name+":"+redact.URL(value.String()))
		default:
			fields = append(fields, name+":"+formatRedacted(value))
		}
	}
	return "{" + strings.Join(fields, " ") + "}"
}
