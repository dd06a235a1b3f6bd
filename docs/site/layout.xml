<doxygenlayout version="1.0">
  <navindex>
    <tab type="user" url="../docs/index.html" title="Manual"/>
    <tab type="user" url="../docs/reference.html" title="Essential names"/>
    <tab type="user" url="../names.html" title="All names"/>
    <tab type="classlist" title="Classes"/>
    <tab type="filelist" title="Headers"/>
  </navindex>
</doxygenlayout>
