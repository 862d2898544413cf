/* xml.c - reads the XML responses of S3 and STS with Expat. */
#include <expat.h>

#include "persistence/bucket/bucket_core.h"
#include "runtime/base/text.h"

struct xml_reading {
	ps_xml_visit_fn *visit;
	void *arg;
	struct pr_buffer text;
};

static void xml_start(void *arg, const char *element, const char **attributes)
{
	struct xml_reading *reading = arg;
	(void)element;
	(void)attributes;
	reading->text.size = 0;
}

static void xml_text(void *arg, const char *text, int size)
{
	struct xml_reading *reading = arg;
	pr_buffer_add(&reading->text, text, (size_t)size);
}

static void xml_end(void *arg, const char *element)
{
	struct xml_reading *reading = arg;
	pr_buffer_add(&reading->text, "", 1);
	if (!reading->text.failed) {
		reading->visit(reading->arg, element, reading->text.data);
	}
	reading->text.size = 0;
}

bool ps_xml_visit(const struct pr_buffer *document, ps_xml_visit_fn *visit, void *arg)
{
	struct xml_reading reading = {.visit = visit, .arg = arg};
	if (document->size == 0) {
		return false;
	}
	/* S3 sends whitespace while it completes an upload, which XML does not allow before the
	 * declaration. */
	const struct rt_bytes text = rt_text_trim(rt_bytes_of(document->data, document->size));
	XML_Parser parser = RT_MUST(XML_ParserCreate(NULL));
	XML_SetUserData(parser, &reading);
	XML_SetElementHandler(parser, xml_start, xml_end);
	XML_SetCharacterDataHandler(parser, xml_text);
	const bool good =
		XML_Parse(parser, rt_bytes_chars(text), (int)text.size, 1) == XML_STATUS_OK &&
		!reading.text.failed;
	XML_ParserFree(parser);
	pr_buffer_clear(&reading.text);
	return good;
}

struct xml_search {
	const char *element;
	char *text;
};

static void xml_match(void *arg, const char *element, const char *text)
{
	struct xml_search *search = arg;
	if (search->text == NULL && strcmp(element, search->element) == 0) {
		search->text = RT_MUST(strdup(text));
	}
}

char *ps_xml_find(const struct pr_buffer *document, const char *element)
{
	struct xml_search search = {.element = element};
	if (!ps_xml_visit(document, xml_match, &search)) {
		free(search.text);
		return NULL;
	}
	return search.text;
}
