package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

// The subject has a slash, which the client escapes.
const subject = "shop/orders-value"

// registryScenario holds the state that the schema registry checks share.
type registryScenario struct {
	ctx           context.Context
	client        *sr.Client
	first, second sr.SubjectSchema
}

// runRegistry calls the methods of franz-go's registry client on an empty registry.
func runRegistry(url string) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	s := &registryScenario{ctx: ctx, client: get(sr.NewClient(sr.URLs(url)))}
	check("register", s.register)
	check("look_up", s.lookUp)
	check("compatibility", s.compatibility)
	check("references", s.references)
	check("languages", s.languages)
	check("delete", s.delete)
	check("modes", s.modes)
	check("errors", s.errors)
}

// avroRecord returns a record schema in the form that the registry stores.
func avroRecord(name string, fields ...string) sr.Schema {
	return sr.Schema{Schema: fmt.Sprintf(`{"type":"record","name":"%s","fields":[%s]}`, name, strings.Join(fields, ","))}
}

const (
	idField       = `{"name":"id","type":"int"}`
	optionalField = `{"name":"note","type":"string","default":""}`
	requiredField = `{"name":"cents","type":"long"}`
)

// printsAs fails the current check unless found is printed as expected.
func printsAs(expected string, found any) {
	equal(expected, fmt.Sprint(found))
}

// failsWith fails the current check unless err is a registry error with this code.
func failsWith(code int, err error) {
	var response *sr.ResponseError
	if !errors.As(err, &response) {
		panic(fmt.Sprintf("expected error code %d, found %v", code, err))
	}
	equal(code, response.ErrorCode)
}

func errorOf[T any](_ T, err error) error {
	return err
}

func (s *registryScenario) with(params ...sr.Param) context.Context {
	return sr.WithParams(s.ctx, params...)
}

func (s *registryScenario) register() {
	printsAs("[]", get(s.client.Subjects(s.ctx)))
	equal(3, len(get(s.client.SupportedTypes(s.ctx))))
	printsAs("[.]", get(s.client.Contexts(s.ctx)))
	s.first = get(s.client.CreateSchema(s.ctx, subject, avroRecord("Order", idField)))
	s.second = get(s.client.CreateSchema(s.ctx, subject, avroRecord("Order", idField, optionalField)))
	printsAs("[1 2 1 2]", []int{s.first.Version, s.second.Version, s.first.ID, s.second.ID})
	equal(1, get(s.client.CreateSchema(s.with(sr.Normalize), subject, s.first.Schema)).Version)
	equal(s.first.ID, get(s.client.RegisterSchema(s.ctx, "archive-value", s.first.Schema, -1, -1)))
}

func (s *registryScenario) lookUp() {
	text := avroRecord("Order", idField).Schema
	equal(text, get(s.client.SchemaByID(s.ctx, s.first.ID)).Schema)
	equal(text, get(s.client.SchemaTextByID(s.ctx, s.first.ID)))
	equal(text, get(s.client.SchemaTextByVersion(s.ctx, subject, 1)))
	equal(text, get(s.client.SchemaByGUID(s.ctx, s.first.GUID)).Schema.Schema)
	equal(s.second.ID, get(s.client.SchemaByVersion(s.ctx, subject, -1)).ID)
	equal(2, get(s.client.LookupSchema(s.ctx, subject, s.second.Schema)).Version)
	printsAs("[archive-value shop/orders-value]", get(s.client.Subjects(s.ctx)))
	printsAs("[shop/orders-value]", get(s.client.Subjects(s.with(sr.SubjectPrefix("shop/")))))
	printsAs("[shop/orders-value]", get(s.client.Subjects(s.with(sr.Offset(1), sr.Limit(1)))))
	printsAs("[1 2]", get(s.client.SubjectVersions(s.ctx, subject)))
	printsAs("[archive-value shop/orders-value]", slices.Sorted(slices.Values(get(s.client.SubjectsByID(s.ctx, 1)))))
	printsAs("[{shop/orders-value 2}]", get(s.client.SchemaVersionsByID(s.ctx, s.second.ID)))
	equal(2, len(get(s.client.SchemaUsagesByID(s.ctx, s.first.ID))))
	equal(2, len(get(s.client.Schemas(s.ctx, subject))))
	equal(3, len(get(s.client.AllSchemas(s.ctx))))
	equal(2, len(get(s.client.AllSchemas(s.with(sr.LatestOnly)))))
}

func (s *registryScenario) compatibility() {
	level := func(results []sr.CompatibilityResult) sr.CompatibilityLevel {
		must(results[0].Err)
		return results[0].Level
	}
	breaking := avroRecord("Order", idField, requiredField)
	result := get(s.client.CheckCompatibility(s.with(sr.Verbose), subject, -1, breaking))
	equal(false, result.Is)
	equal(true, strings.Contains(strings.Join(result.Messages, " "), "cents"))
	equal(true, get(s.client.CheckCompatibility(s.ctx, subject, -2, avroRecord("Order"))).Is)
	failsWith(409, errorOf(s.client.CreateSchema(s.ctx, subject, breaking)))

	equal(sr.CompatBackward, level(s.client.Compatibility(s.ctx)))
	failsWith(40408, s.client.Compatibility(s.ctx, subject)[0].Err)
	equal(sr.CompatFull, level(s.client.SetCompatibility(s.ctx, sr.SetCompatibility{Level: sr.CompatFull})))
	equal(sr.CompatFull, level(s.client.Compatibility(s.with(sr.DefaultToGlobal), subject)))
	equal(sr.CompatForward, level(s.client.SetCompatibility(s.ctx, sr.SetCompatibility{Level: sr.CompatForward}, subject)))
	equal(true, get(s.client.CheckCompatibility(s.ctx, subject, 2, breaking)).Is)
	equal(sr.CompatForward, level(s.client.ResetCompatibility(s.ctx, subject)))
	equal(sr.CompatFull, level(s.client.ResetCompatibility(s.ctx)))
	equal(sr.CompatBackward, level(s.client.Compatibility(s.ctx)))
}

func (s *registryScenario) references() {
	invoice := avroRecord("Invoice", `{"name":"order","type":"Order"}`)
	failsWith(42201, errorOf(s.client.CreateSchema(s.ctx, "invoices-value", invoice)))
	invoice.References = []sr.SchemaReference{{Name: "Order", Subject: subject, Version: 1}}
	created := get(s.client.CreateSchema(s.ctx, "invoices-value", invoice))
	printsAs("[{Order shop/orders-value 1}]", get(s.client.SchemaByID(s.ctx, created.ID)).References)
	equal("invoices-value", get(s.client.SchemaReferences(s.ctx, subject, 1))[0].Subject)
	failsWith(42206, s.client.DeleteSchema(s.ctx, subject, 1, sr.SoftDelete))
}

func (s *registryScenario) languages() {
	for _, schema := range []sr.Schema{
		{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Order { int32 id = 1; }`},
		{Type: sr.TypeJSON, Schema: `{"type": "object", "properties": {"id": {"type": "integer"}}}`},
	} {
		created := get(s.client.CreateSchema(s.ctx, schema.Type.String(), schema))
		stored := get(s.client.SchemaByID(s.ctx, created.ID))
		equal(schema.Type, stored.Type)
		equal(created.ID, get(s.client.LookupSchema(s.ctx, schema.Type.String(), stored)).ID)
	}
}

func (s *registryScenario) delete() {
	failsWith(40407, s.client.DeleteSchema(s.ctx, subject, 2, sr.HardDelete))
	must(s.client.DeleteSchema(s.ctx, subject, 2, sr.SoftDelete))
	printsAs("[1]", get(s.client.SubjectVersions(s.ctx, subject)))
	printsAs("[1 2]", get(s.client.SubjectVersions(s.with(sr.ShowDeleted), subject)))
	equal(s.second.Schema.Schema, get(s.client.SchemaTextByID(s.ctx, s.second.ID)))
	must(s.client.DeleteSchema(s.ctx, subject, 2, sr.HardDelete))
	failsWith(40403, errorOf(s.client.SchemaByID(s.ctx, s.second.ID)))

	failsWith(40405, errorOf(s.client.DeleteSubject(s.ctx, "archive-value", sr.HardDelete)))
	printsAs("[1]", get(s.client.DeleteSubject(s.ctx, "archive-value", sr.SoftDelete)))
	printsAs("[archive-value]", get(s.client.Subjects(s.with(sr.DeletedOnly))))
	printsAs("[1]", get(s.client.DeleteSubject(s.ctx, "archive-value", sr.HardDelete)))
	printsAs("[]", get(s.client.Subjects(s.with(sr.DeletedOnly))))
}

func (s *registryScenario) modes() {
	mode := func(results []sr.ModeResult) sr.Mode {
		must(results[0].Err)
		return results[0].Mode
	}
	equal(sr.ModeReadWrite, mode(s.client.Mode(s.ctx)))
	equal(sr.ModeReadOnly, mode(s.client.SetMode(s.ctx, sr.ModeReadOnly, subject)))
	failsWith(42205, errorOf(s.client.CreateSchema(s.ctx, subject, avroRecord("Order"))))
	equal(sr.ModeReadOnly, mode(s.client.ResetMode(s.ctx, subject)))

	failsWith(42205, s.client.SetMode(s.ctx, sr.ModeImport)[0].Err)
	equal(sr.ModeImport, mode(s.client.SetMode(s.with(sr.Force), sr.ModeImport)))
	imported := get(s.client.CreateSchemaWithIDAndVersion(s.ctx, "imported", avroRecord("Imported"), 100, 7))
	printsAs("[100 7]", []int{imported.ID, imported.Version})
	equal(sr.ModeReadWrite, mode(s.client.SetMode(s.ctx, sr.ModeReadWrite)))
	equal(101, get(s.client.CreateSchema(s.ctx, "later", avroRecord("Later"))).ID)
}

func (s *registryScenario) errors() {
	failsWith(40401, errorOf(s.client.SubjectVersions(s.ctx, "unknown")))
	failsWith(40402, errorOf(s.client.SchemaByVersion(s.ctx, subject, 9)))
	failsWith(42202, errorOf(s.client.SchemaByVersion(s.ctx, subject, 0)))
	failsWith(40403, errorOf(s.client.LookupSchema(s.ctx, subject, avroRecord("Unknown"))))
	failsWith(42201, errorOf(s.client.CreateSchema(s.ctx, subject, sr.Schema{Schema: "{"})))
}
